/* acme_problem.c: see acme_problem.h. */
#include "acme_problem.h"

#include <ctype.h>
#include <stdio.h>

#include "base/text.h"

const char *acme_text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text ? text : "";
}

void acme_make_printable(char *text)
{
    for (char *c = text; *c; c++)
        if (*c < ' ' || *c > '~')
            *c = '?';
}

static const char *short_type(const json_t *problem)
{
    struct slice type = slice_str(acme_text_of(problem, "type"));
    slice_take(&type, SLICE_LIT("urn:ietf:params:acme:error:"));
    return type.ptr;
}

bool acme_problem_is(const json_t *problem, const char *type)
{
    return strcmp(short_type(problem), type) == 0;
}

static const char *subject_of(const json_t *subproblem)
{
    return acme_text_of(json_object_get(subproblem, "identifier"), "value");
}

static const json_t *subproblem_of(const json_t *problem, const char *host)
{
    const json_t *all = json_object_get(problem, "subproblems");
    for (size_t i = 0; host && i < json_array_size(all); i++)
        if (strcasecmp(subject_of(json_array_get(all, i)), host) == 0)
            return json_array_get(all, i);
    return NULL;
}

static const json_t *first_subproblem(const json_t *problem)
{
    return json_array_get(json_object_get(problem, "subproblems"), 0);
}

static bool is_in_label(char c)
{
    return isalnum((unsigned char)c) || c == '-';
}

/* The host must not be a part of a longer name, but may end a sentence. */
static bool mentions(const char *text, const char *host)
{
    for (const char *at = strstr(text, host); at; at = strstr(at + 1, host)) {
        const char *after = at + strlen(host);
        bool name_begins_earlier = at > text && (is_in_label(at[-1]) || at[-1] == '.');
        bool name_goes_on = is_in_label(after[0]) || (after[0] == '.' && is_in_label(after[1]));
        if (!name_begins_earlier && !name_goes_on)
            return true;
    }
    return false;
}

bool acme_problem_is_certificate_limit(const json_t *problem)
{
    return acme_problem_is(problem, "rateLimited") && strstr(acme_text_of(problem, "detail"), "too many certificates");
}

static bool mentions_domain_of(const char *text, const char *host)
{
    for (const char *dot = strchr(host, '.'); dot && strchr(dot + 1, '.'); dot = strchr(dot + 1, '.'))
        if (mentions(text, dot + 1))
            return true;
    return false;
}

/* Let's Encrypt sends subproblems only if several names are refused. */
bool acme_problem_concerns(const json_t *problem, const char *host)
{
    if (subject_of(first_subproblem(problem))[0])
        return subproblem_of(problem, host) != NULL;
    const char *detail = acme_text_of(problem, "detail");
    return mentions(detail, host) || (acme_problem_is_certificate_limit(problem) && mentions_domain_of(detail, host));
}

void acme_problem_describe(const json_t *problem, const char *what, const char *host, char *text, size_t size)
{
    const json_t *own = subproblem_of(problem, host);
    const char *type = short_type(problem), *detail = acme_text_of(problem, "detail");
    const char *more = acme_text_of(own ? own : first_subproblem(problem), "detail");
    (void)snprintf(text, size, "%s%s%s%s%s%s%s", what, type[0] ? ": " : "", type, detail[0] ? ": " : "", detail,
                   more[0] ? ": " : "", more);
    acme_make_printable(text);
}
