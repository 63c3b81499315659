/*
 * libcurl_on_demand.c: the functions of libcurl, passed on to a library that is loaded at the first need.
 *
 * Only the portable program has this file. libcurl brings some twenty other packages into an image, and most
 * configurations never use it. A function of libcurl that is missing from the list fails the link.
 */
#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <dlfcn.h>
#include <stdarg.h>

#include "net/http_client.h"

#undef curl_easy_getinfo
#undef curl_easy_setopt
#undef curl_multi_setopt

/* The columns are the result, the name, the parameters and the arguments. */
/* clang-format off */
#define FUNCTIONS(X) \
    X(CURL *, curl_easy_init, (void), ()) \
    X(const char *, curl_easy_strerror, (CURLcode code), (code)) \
    X(CURLcode, curl_global_init, (long flags), (flags)) \
    X(CURLMcode, curl_multi_add_handle, (CURLM *multi, CURL *easy), (multi, easy)) \
    X(CURLMcode, curl_multi_assign, (CURLM *multi, curl_socket_t fd, void *ctx), (multi, fd, ctx)) \
    X(CURLMcode, curl_multi_cleanup, (CURLM *multi), (multi)) \
    X(CURLMsg *, curl_multi_info_read, (CURLM *multi, int *left), (multi, left)) \
    X(CURLM *, curl_multi_init, (void), ()) \
    X(CURLMcode, curl_multi_remove_handle, (CURLM *multi, CURL *easy), (multi, easy)) \
    X(CURLMcode, curl_multi_socket_action, (CURLM *multi, curl_socket_t fd, int events, int *left), \
      (multi, fd, events, left)) \
    X(struct curl_slist *, curl_slist_append, (struct curl_slist *list, const char *text), (list, text)) \
    X(CURLU *, curl_url, (void), ()) \
    X(CURLUcode, curl_url_get, (URL_TO_READ *url, CURLUPart part, char **text, unsigned flags), \
      (url, part, text, flags)) \
    X(CURLUcode, curl_url_set, (CURLU *url, CURLUPart part, const char *text, unsigned flags), (url, part, text, flags))

#define PROCEDURES(X) \
    X(void, curl_easy_cleanup, (CURL *easy), (easy)) \
    X(void, curl_free, (void *p), (p)) \
    X(void, curl_global_cleanup, (void), ()) \
    X(void, curl_slist_free_all, (struct curl_slist *list), (list)) \
    X(void, curl_url_cleanup, (CURLU *url), (url))

#define ALL(X) \
    FUNCTIONS(X) PROCEDURES(X) X(, curl_easy_getinfo, , ) X(, curl_easy_setopt, , ) X(, curl_multi_setopt, , )
/* clang-format on */

#if CURL_AT_LEAST_VERSION(8, 0, 0)
#define URL_TO_READ const CURLU
#else
#define URL_TO_READ CURLU
#endif

#define POINTER(result, name, parameters, arguments) static __typeof__(name) *real_##name;
ALL(POINTER)

#define FUNCTION(result, name, parameters, arguments)                                                                  \
    result name parameters                                                                                             \
    {                                                                                                                  \
        return real_##name arguments;                                                                                  \
    }
FUNCTIONS(FUNCTION)

#define PROCEDURE(result, name, parameters, arguments)                                                                 \
    result name parameters                                                                                             \
    {                                                                                                                  \
        real_##name arguments;                                                                                         \
    }
PROCEDURES(PROCEDURE)

CURLcode curl_easy_getinfo(CURL *curl, CURLINFO info, ...)
{
    va_list rest;
    va_start(rest, info);
    void *place = va_arg(rest, void *);
    va_end(rest);
    return real_curl_easy_getinfo(curl, info, place);
}

struct value {
    bool is_number;
    long number;
    void *pointer;
};

/* The number of an option tells the type of its value. Only 64-bit machines have a portable program. */
static struct value value_of(int option, va_list rest)
{
    _Static_assert(sizeof(long) == sizeof(curl_off_t), "one kind of number");
    if (option < CURLOPTTYPE_OBJECTPOINT || (option >= CURLOPTTYPE_OFF_T && option < CURLOPTTYPE_BLOB))
        return (struct value){.is_number = true, .number = va_arg(rest, long)};
    return (struct value){.pointer = va_arg(rest, void *)};
}

CURLcode curl_easy_setopt(CURL *curl, CURLoption option, ...)
{
    va_list rest;
    va_start(rest, option);
    struct value v = value_of((int)option, rest);
    va_end(rest);
    return v.is_number ? real_curl_easy_setopt(curl, option, v.number) : real_curl_easy_setopt(curl, option, v.pointer);
}

CURLMcode curl_multi_setopt(CURLM *multi_handle, CURLMoption option, ...)
{
    va_list rest;
    va_start(rest, option);
    struct value v = value_of((int)option, rest);
    va_end(rest);
    return v.is_number ? real_curl_multi_setopt(multi_handle, option, v.number)
                       : real_curl_multi_setopt(multi_handle, option, v.pointer);
}

static bool find_functions(void *library)
{
#define PLACE(result, name, parameters, arguments) {#name, &real_##name},
    static const struct {
        const char *name;
        void *pointer;
    } places[] = {ALL(PLACE)};
    for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
        void *found = dlsym(library, places[i].name);
        if (!found)
            return false;
        memcpy(places[i].pointer, &found, sizeof(found));
    }
    return true;
}

/* A failure is not kept, so that a reload succeeds once the package is installed. */
const char *http_client_unavailable(void)
{
    static char problem[320];
    static void *library;
    if (library)
        return NULL;
    library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
    if (library && find_functions(library))
        return NULL;
    (void)snprintf(problem, sizeof(problem), "needs libcurl4; install that package (%s)", dlerror());
    if (library)
        dlclose(library);
    library = NULL;
    return problem;
}
