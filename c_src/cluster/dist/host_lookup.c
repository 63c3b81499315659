/*
 * host_lookup.c: see host_lookup.h. getaddrinfo() blocks, for ten seconds and more where a name server is silent, and
 * cannot be cancelled. In libuv's pool such calls would hold the threads that everything else needs, hence threads of
 * our own: one for each host that is being asked for, THREADS_MAX at a time; the others wait in order.
 *
 * Invariants: a host is asked for at most once at a time. A thread touches nothing but its answer and the letter box,
 * which lives until the last thread has let go of it; so nobody ever waits for a thread.
 */
#include "cluster/dist/host_lookup.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>

#include "base/map.h"
#include "cluster/dist/node_identity.h"

enum { THREADS_MAX = 32, HOSTS_MAX = 4096, STACK_BYTES = 512 * 1024 };

/* Between the loop and the threads. */
struct letter_box {
    pthread_mutex_t lock;
    uv_async_t *bell; /* NULL: nobody is at home */
    struct list answers;
    unsigned refs;
};

struct answer {
    struct list in_box;
    struct letter_box *box;
    host_resolve_fn *resolve;
    char host[NODE_NAME_MAX + 1];
    bool late; /* none: the question is still open, and others will not wait for it */
    const char *why;
    struct host_addresses found;
    struct addrinfo *all;
};

static void answer_free(struct answer *a)
{
    if (a->all)
        freeaddrinfo(a->all);
    free(a);
}

struct host {
    char name[NODE_NAME_MAX + 1];
    bool asked; /* a thread is at it, or will be */
    struct list queued;
    struct list waiting;
    struct host_addresses last;
};

struct host_lookups {
    uv_async_t bell;
    struct letter_box *box;
    host_resolve_fn *resolve;
    struct map hosts;
    struct list queue;
    unsigned threads;
};

/* ---- in the threads ------------------------------------------------------------------------------------ */

static void box_unref(struct letter_box *box)
{
    bool last = --box->refs == 0;
    pthread_mutex_unlock(&box->lock);
    if (!last)
        return;
    pthread_mutex_destroy(&box->lock);
    free(box);
}

static void deliver(struct answer *a)
{
    struct letter_box *box = a->box;
    pthread_mutex_lock(&box->lock);
    if (box->bell) {
        list_append(&box->answers, &a->in_box);
        uv_async_send(box->bell);
    } else {
        answer_free(a);
    }
    box_unref(box);
}

static void keep_family(struct host_addresses *to, const struct addrinfo *ai, int family)
{
    for (; ai && to->count < HOST_ADDRESSES_MAX; ai = ai->ai_next)
        if (ai->ai_family == family && ai->ai_addrlen <= sizeof(to->at[0]))
            memcpy(&to->at[to->count++], ai->ai_addr, ai->ai_addrlen);
}

static void *ask(void *ctx)
{
    struct answer *a = ctx;
    const struct addrinfo wanted = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    errno = 0;
    int rc = a->resolve(a->host, NULL, &wanted, &found);
    if (rc == 0) {
        keep_family(&a->found, found, AF_INET);
        keep_family(&a->found, found, AF_INET6);
        a->all = found;
        a->why = "host has no usable address";
    } else {
        a->why = errno == EMFILE || errno == ENFILE ? "no file descriptor is free"
                 : rc == EAI_AGAIN                  ? "no name server answers"
                                                    : HOST_UNKNOWN;
    }
    deliver(a);
    return NULL;
}

/* ---- questions ----------------------------------------------------------------------------------------- */

static bool is_address(const char *host, struct sockaddr_storage *to)
{
    return uv_ip4_addr(host, 0, (struct sockaddr_in *)to) == 0 || uv_ip6_addr(host, 0, (struct sockaddr_in6 *)to) == 0;
}

/* Signals are the loop's. */
static int start_thread(struct answer *a)
{
    pthread_t thread;
    pthread_attr_t attr;
    sigset_t all, before;
    sigfillset(&all);
    pthread_attr_init(&attr);
    pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
    pthread_attr_setstacksize(&attr, STACK_BYTES);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int rc = pthread_create(&thread, &attr, ask, a);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attr);
    return rc == 0 ? BG_OK : BG_ENOMEM;
}

static struct answer *answer_new(struct host_lookups *hs, const struct host *h)
{
    struct answer *a = calloc(1, sizeof(*a));
    if (!a)
        return NULL;
    list_init(&a->in_box);
    a->box = hs->box;
    a->resolve = hs->resolve;
    memcpy(a->host, h->name, sizeof(a->host));
    pthread_mutex_lock(&hs->box->lock);
    hs->box->refs++;
    pthread_mutex_unlock(&hs->box->lock);
    uv_ref((uv_handle_t *)&hs->bell); /* the loop goes on for it */
    return a;
}

/* A thread that cannot be had is an answer, too. */
static int ask_for(struct host_lookups *hs, struct host *h)
{
    struct answer *a = answer_new(hs, h);
    if (!a)
        return BG_ENOMEM;
    h->asked = true;
    hs->threads++;
    a->why = "out of memory";
    if (is_address(h->name, &a->found.at[0])) {
        a->found.count = 1;
        deliver(a);
    } else if (start_thread(a) != BG_OK) {
        deliver(a);
    }
    return BG_OK;
}

/* The question is open: the last good addresses are sent round, as if they were its answer. */
static int answer_late(struct host_lookups *hs, const struct host *h)
{
    struct answer *a = answer_new(hs, h);
    if (!a)
        return BG_ENOMEM;
    a->late = true;
    deliver(a);
    return BG_OK;
}

/* ---- answers ------------------------------------------------------------------------------------------- */

static void tell(struct host *h, const struct host_addresses *found, const char *why)
{
    struct list now, *it;
    struct host_addresses a = *found;
    list_init(&now);
    while ((it = list_pop(&h->waiting)))
        list_append(&now, it);
    while ((it = list_pop(&now))) {
        struct host_lookup *q = container_of(it, struct host_lookup, waits);
        q->fn(q, &a, why);
    }
}

static void start_queued(struct host_lookups *hs)
{
    while (hs->threads < THREADS_MAX && !list_empty(&hs->queue)) {
        struct host *h = container_of(list_pop(&hs->queue), struct host, queued);
        h->asked = false;
        if (ask_for(hs, h) != BG_OK)
            tell(h, &(struct host_addresses){0}, "out of memory");
    }
}

static void tell_each(const struct host *h, const struct answer *a)
{
    for (struct list *it = h->waiting.next; it != &h->waiting; it = it->next) {
        struct host_lookup *q = container_of(it, struct host_lookup, waits);
        unsigned left = q->each ? HOST_EACH_MAX : 0;
        if (left && !a->all && a->found.count)
            q->each(q, (const struct sockaddr *)&a->found.at[0]);
        for (const struct addrinfo *ai = a->all; ai && left > 0; ai = ai->ai_next, left--)
            q->each(q, ai->ai_addr);
    }
}

/* A name server that is away does not change where a host is; one that says that there is no such host does. */
static void take(struct host_lookups *hs, struct answer *a)
{
    struct host *h = map_get(&hs->hosts, slice_str(a->host));
    if (a->late) {
        if (h && h->last.count)
            tell(h, &h->last, NULL);
        return;
    }
    h->asked = false;
    hs->threads--;
    if (a->found.count || strcmp(a->why, HOST_UNKNOWN) == 0)
        h->last = a->found;
    tell_each(h, a);
    bool keep = h->last.count && (a->all || !a->found.count); /* an address or an unknown name leaves nothing to keep */
    tell(h, &h->last, a->why);
    h = map_get(&hs->hosts, slice_str(a->host));
    if (h && !keep && !h->asked && list_empty(&h->waiting))
        free(map_del(&hs->hosts, slice_str(a->host)));
}

static void on_bell(uv_async_t *bell)
{
    struct host_lookups *hs = container_of(bell, struct host_lookups, bell);
    struct list now, *it;
    list_init(&now);
    pthread_mutex_lock(&hs->box->lock);
    while ((it = list_pop(&hs->box->answers)))
        list_append(&now, it);
    pthread_mutex_unlock(&hs->box->lock);
    while ((it = list_pop(&now))) {
        struct answer *a = container_of(it, struct answer, in_box);
        take(hs, a);
        answer_free(a);
    }
    start_queued(hs);
    if (hs->threads == 0)
        uv_unref((uv_handle_t *)&hs->bell);
}

/* ---- hosts --------------------------------------------------------------------------------------------- */

/* Beyond the bound one makes room that nobody waits for. */
static void forget_one(struct host_lookups *hs)
{
    size_t pos = 0;
    struct host *h;
    while ((h = map_next(&hs->hosts, &pos, NULL)) && (h->asked || !list_empty(&h->waiting)))
        ;
    if (h)
        map_del(&hs->hosts, slice_str(h->name));
    free(h);
}

static struct host *host_of(struct host_lookups *hs, struct slice name)
{
    struct host *h = map_get(&hs->hosts, name);
    if (h)
        return h;
    if (hs->hosts.count >= HOSTS_MAX)
        forget_one(hs);
    h = calloc(1, sizeof(*h));
    if (!h)
        return NULL;
    list_init(&h->queued);
    list_init(&h->waiting);
    slice_cstr(name, h->name, sizeof(h->name));
    if (map_put(&hs->hosts, slice_str(h->name), h) == BG_OK)
        return h;
    free(h);
    return NULL;
}

int host_lookup_begin(struct host_lookups *hs, struct slice name, struct host_lookup *q)
{
    struct host *h = host_of(hs, name);
    int rc = h ? BG_OK : BG_ENOMEM;
    if (h && h->asked && h->last.count && !q->each) {
        rc = answer_late(hs, h);
    } else if (h && !h->asked && hs->threads >= THREADS_MAX) {
        h->asked = true;
        list_append(&hs->queue, &h->queued);
    } else if (h && !h->asked) {
        rc = ask_for(hs, h);
    }
    list_init(&q->waits);
    if (rc == BG_OK)
        list_append(&h->waiting, &q->waits);
    return rc;
}

void host_lookup_cancel(struct host_lookup *q)
{
    if (q->waits.next)
        list_remove(&q->waits);
}

const struct host_addresses *host_lookup_last(const struct host_lookups *hs, struct slice name)
{
    const struct host *h = map_get(&hs->hosts, name);
    return h && h->last.count ? &h->last : NULL;
}

/* ---- beginning and end --------------------------------------------------------------------------------- */

struct host_lookups *host_lookups_new(uv_loop_t *loop, host_resolve_fn *resolve)
{
    struct host_lookups *hs = calloc(1, sizeof(*hs));
    struct letter_box *box = calloc(1, sizeof(*box));
    if (!hs || !box || uv_async_init(loop, &hs->bell, on_bell) != 0) {
        free(hs);
        free(box);
        return NULL;
    }
    uv_unref((uv_handle_t *)&hs->bell);
    pthread_mutex_init(&box->lock, NULL);
    list_init(&box->answers);
    box->refs = 1;
    box->bell = &hs->bell;
    hs->box = box;
    hs->resolve = resolve;
    map_init(&hs->hosts);
    list_init(&hs->queue);
    return hs;
}

static void on_closed(uv_handle_t *bell)
{
    free(container_of((uv_async_t *)bell, struct host_lookups, bell));
}

void host_lookups_free(struct host_lookups *hs)
{
    if (!hs)
        return;
    struct list *it;
    struct host *h;
    pthread_mutex_lock(&hs->box->lock);
    hs->box->bell = NULL;
    while ((it = list_pop(&hs->box->answers)))
        answer_free(container_of(it, struct answer, in_box));
    box_unref(hs->box);
    for (size_t pos = 0; (h = map_next(&hs->hosts, &pos, NULL)) != NULL;)
        free(h);
    map_fini(&hs->hosts);
    uv_close((uv_handle_t *)&hs->bell, on_closed);
}
