/* test_host_lookup.c: names that are looked up while some name servers are silent. */
#include "unit.h"

#include <arpa/inet.h>
#include <errno.h>
#include <semaphore.h>
#include <unistd.h>

#include "cluster/dist/host_lookup.h"
#include "other_threads.h"

enum { SILENT = 20 };

static uv_loop_t loop;
static struct host_lookups *hosts;
static sem_t server;            /* what a silent name waits for */
static _Atomic unsigned questions, late;
static _Atomic int outcome;     /* of those that are no address */

/* dead…: no answer before the test gives one. */
static int resolve(const char *host, const char *service, const struct addrinfo *wanted, struct addrinfo **found)
{
    questions++;
    if (strncmp(host, "dead", 4) == 0) {
        sem_wait(&server);
        late++;
    }
    if (outcome == EAI_SYSTEM)
        errno = EMFILE;
    return outcome ? outcome : getaddrinfo("127.0.0.7", service, wanted, found);
}

static int setup(void **state)
{
    (void)state;
    questions = late = 0;
    outcome = 0;
    sem_init(&server, 0, 0);
    assert_int_equal(uv_loop_init(&loop), 0);
    hosts = host_lookups_new(&loop, resolve);
    assert_non_null(hosts);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    host_lookups_free(hosts);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0); /* whatever the threads do */
    for (; has_other_threads(); usleep(1000)) /* the next test, and who looks for leaks, want them gone */
        sem_post(&server);
    return sem_destroy(&server);
}

struct asker {
    struct host_lookup q;
    unsigned told;
    unsigned count;
    char address[INET6_ADDRSTRLEN];
    char why[64];
};

static void on_found(struct host_lookup *q, const struct host_addresses *a, const char *why)
{
    struct asker *x = container_of(q, struct asker, q);
    x->told++;
    x->count = a->count;
    if (a->count && a->at[0].ss_family == AF_INET)
        uv_ip4_name((const struct sockaddr_in *)&a->at[0], x->address, sizeof(x->address));
    else if (a->count)
        uv_ip6_name((const struct sockaddr_in6 *)&a->at[0], x->address, sizeof(x->address));
    snprintf(x->why, sizeof(x->why), "%s", why ? why : "");
}

static void begin(struct asker *x, const char *host)
{
    *x = (struct asker){.q.fn = on_found};
    assert_int_equal(host_lookup_begin(hosts, slice_str(host), &x->q), BG_OK);
    assert_int_equal(x->told, 0);
}

#define until(cond)                                                                                                    \
    do {                                                                                                               \
        for (int i_ = 0; i_ < 10000 && !(cond); i_++) {                                                                \
            uv_run(&loop, UV_RUN_NOWAIT);                                                                              \
            usleep(1000);                                                                                              \
        }                                                                                                              \
        assert_true(cond);                                                                                             \
    } while (0)

static void silent_names_hold_up_no_other(void **state)
{
    (void)state;
    static struct asker dead[SILENT], live, address, v6;
    char name[32];
    for (unsigned i = 0; i < SILENT; i++) {
        snprintf(name, sizeof(name), "dead%u.example.com", i);
        begin(&dead[i], name);
    }
    begin(&live, "live.example.com");
    begin(&address, "10.1.2.3");
    begin(&v6, "::1");
    until(live.told && address.told && v6.told);
    assert_string_equal(live.address, "127.0.0.7");
    assert_string_equal(address.address, "10.1.2.3");
    assert_string_equal(v6.address, "::1");
    until(questions == SILENT + 1); /* an address is no question */
    for (unsigned i = 0; i < SILENT; i++) {
        assert_int_equal(dead[i].told, 0);
        host_lookup_cancel(&dead[i].q);
        sem_post(&server);
    }
    until(late == SILENT);
    uv_run(&loop, UV_RUN_NOWAIT);
    assert_int_equal(dead[0].told, 0);
}

static void a_host_is_asked_for_once_at_a_time(void **state)
{
    (void)state;
    static struct asker x[5];
    for (unsigned i = 0; i < 5; i++)
        begin(&x[i], "dead.example.com");
    host_lookup_cancel(&x[2].q);
    sem_post(&server);
    until(x[0].told && x[4].told);
    assert_int_equal(questions, 1);
    assert_int_equal(x[1].told, 1);
    assert_int_equal(x[2].told, 0);
}

/* Who asks again while the answer is late, and who hears that no server answers, goes on with what was good. */
static void the_last_good_address_does_when_there_is_no_new_one(void **state)
{
    (void)state;
    static struct asker x, y, z;
    begin(&x, "dead.example.com");
    assert_null(host_lookup_last(hosts, SLICE_LIT("dead.example.com")));
    sem_post(&server);
    until(x.told);
    assert_int_equal(host_lookup_last(hosts, SLICE_LIT("dead.example.com"))->count, 1);
    outcome = EAI_AGAIN;
    begin(&x, "dead.example.com");
    begin(&y, "dead.example.com"); /* x is late: the old one for both */
    until(x.told && y.told);
    assert_string_equal(y.address, "127.0.0.7");
    sem_post(&server);
    uv_run(&loop, UV_RUN_DEFAULT); /* until that answer is there, too */
    begin(&z, "dead.example.com");
    sem_post(&server);
    until(z.told);
    assert_string_equal(z.address, "127.0.0.7");
    uv_run(&loop, UV_RUN_DEFAULT);
    outcome = EAI_NONAME; /* a host that is no more is forgotten */
    begin(&z, "dead.example.com");
    sem_post(&server);
    until(z.told);
    assert_int_equal(z.count, 0);
    assert_string_equal(z.why, "host name is not known");
    assert_null(host_lookup_last(hosts, SLICE_LIT("dead.example.com")));
}

static void without_a_file_descriptor_no_name_server_is_blamed(void **state)
{
    (void)state;
    static struct asker x;
    outcome = EAI_SYSTEM;
    begin(&x, "live.example.com");
    until(x.told);
    assert_string_equal(x.why, "no file descriptor is free");
}

/* The process does not wait for name servers when it ends. */
static void the_end_waits_for_nobody(void **state)
{
    (void)state;
    static struct asker x;
    begin(&x, "dead.example.com");
    until(questions == 1);
    host_lookup_cancel(&x.q);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(silent_names_hold_up_no_other),
        T(a_host_is_asked_for_once_at_a_time),
        T(the_last_good_address_does_when_there_is_no_new_one),
        T(without_a_file_descriptor_no_name_server_is_blamed),
        T(the_end_waits_for_nobody),
    };
    return cmocka_run_group_tests_name("host_lookup", tests, NULL, NULL);
}
