/* test_acme.c: attempts against an authority that fails in each way, the schedule with a held clock, and the store. */
#define _GNU_SOURCE /* nftw */
#include "unit.h"

#include <ftw.h>

#include "acme/acme_store.h"
#include "base/file.h"
#include "fake_authority.h"

enum { START = 1800000000, MINUTE = 60, HOUR = 3600, DAY = 86400, REQUESTS = 10, NO_KILL = 1000 };
#define PROBLEM(type, detail) "{\"type\":\"urn:ietf:params:acme:error:" type "\",\"detail\":\"" detail "\"}"

static struct fake_authority ca;
static struct acme_state disk;
static struct acme_target target;
static int64_t clock_ahead_s;
/* The answer that the authority gives to a URL in place of the right one. */
static struct {
    const char *url;
    const char *name; /* the name that an attempt must have to meet the fault, or NULL */
    unsigned times;
    struct acme_answer answer;
} fault;

/* The fake authority checks no signature, and two years of real ones would take half a minute. */
void __wrap_acme_sign(const char *key, const json_t *header, struct slice payload, struct buf *out);
void __wrap_acme_sign(const char *key, const json_t *header, struct slice payload, struct buf *out)
{
    uint8_t text[sizeof(ca.body)];
    assert_true(key[0] && header && payload.len < sizeof(text) / 2);
    EVP_EncodeBlock(text, (const uint8_t *)payload.ptr, (int)payload.len);
    buf_printf(out, "{\"payload\":\"%s\"}", text);
}

static int reset(void **state)
{
    (void)state;
    ca = (struct fake_authority){.now = START, .lifetime_s = 90 * DAY};
    memset(&disk, 0, sizeof(disk));
    target = fake_target;
    acme_schedule_set_target(&disk, &target);
    fault.times = 0;
    clock_ahead_s = 0;
    return 0;
}

static void set_fault(const char *url, unsigned status, const char *body)
{
    fault.url = url;
    fault.name = NULL;
    fault.times = UINT32_MAX;
    fault.answer = (struct acme_answer){.status = status, .body = slice_str(body)};
}

/* Runs the next attempt from what is on disk, also before its time. The process dies when the authority has got so many
 * requests. */
static void attempt(unsigned kill_after)
{
    static struct acme_state memory;
    int64_t now = ca.now + clock_ahead_s;
    memory = disk;
    struct acme_plan plan = acme_schedule_next(&memory, now);
    if (!plan.names_count)
        plan = acme_schedule_next(&memory, plan.at);
    struct acme_attempt *a = acme_attempt_new(&memory, target.url, &plan, now);
    bool meets_fault = !fault.name;
    for (uint32_t i = 0; !meets_fault && i < plan.names_count; i++)
        meets_fault = strcmp(memory.names[plan.names[i]].host, fault.name) == 0;
    for (unsigned sent = 0; sent < kill_after; sent++) {
        const struct acme_step *step = acme_attempt_step(a);
        if (step->save)
            disk = memory;
        if (!step->url)
            break;
        bool fails = meets_fault && fault.times && strcmp(step->url, fault.url) == 0;
        fault.times -= fails;
        const struct acme_answer answer = fails ? fault.answer : fake_answer(&ca, step, &disk);
        acme_attempt_answer(a, &answer, now);
    }
    acme_attempt_free(a);
}

static int64_t due_in(const struct acme_target *t)
{
    static struct acme_state started;
    int64_t now = ca.now + clock_ahead_s;
    started = disk;
    acme_schedule_set_target(&started, t);
    int64_t at = acme_schedule_next(&started, now).at;
    return at > now ? at - now : 0;
}

static void assert_has(const char *text, const char *part)
{
    if (!strstr(text, part))
        fail_msg("\"%s\" lacks \"%s\"", text, part);
}

static void renewal_follows_the_lifetime_with_a_new_key(void **state)
{
    static const int64_t cases[][2] = {{90 * DAY, 60 * DAY}, {45 * DAY, 30 * DAY}, {160 * HOUR, 80 * HOUR}};
    (void)state;
    attempt(NO_KILL);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct acme_state before = disk;
        ca.now += due_in(&fake_target);
        ca.lifetime_s = cases[i][0];
        attempt(NO_KILL);
        assert_string_equal(disk.certificate.chain, ca.chain);
        assert_int_equal(due_in(&fake_target), cases[i][1]);
        assert_string_equal(disk.account_key, before.account_key);
        assert_string_not_equal(disk.certificate.key, before.certificate.key);
    }
}

static void only_a_new_name_is_due_at_once(void **state)
{
    char www[] = "www.example.test", one[ACME_DIGEST_SIZE], other[ACME_DIGEST_SIZE];
    char *const names[] = {www, fake_host, www};
    (void)state;
    attempt(NO_KILL);
    attempt(1);
    assert_int_equal(due_in(&(struct acme_target){fake_target.url, names, 2}), 0);
    acme_target_digest(&(struct acme_target){CA, names, 2}, one);
    acme_target_digest(&(struct acme_target){CA, names + 1, 2}, other);
    assert_string_equal(one, other);
}

static void a_kill_at_any_step_costs_no_second_certificate(void **state)
{
    for (unsigned step = 1; step <= REQUESTS; step++) {
        reset(state);
        attempt(step);
        assert_int_equal(due_in(&fake_target), 5);
        attempt(NO_KILL);
        assert_int_equal(ca.issued, 1);
        assert_string_equal(disk.certificate.chain, ca.chain);
    }
}

static void a_crash_loop_keeps_the_backoff(void **state)
{
    static const int64_t pauses[] = {5, 60, 600, HOUR, HOUR};
    (void)state;
    for (size_t i = 0; ca.now + due_in(&fake_target) < START + 7 * DAY; i++) {
        ca.now += due_in(&fake_target);
        attempt(1);
        if (i < ARRAY_SIZE(pauses))
            assert_int_equal(due_in(&fake_target), pauses[i]);
    }
    assert_int_equal(due_in(&fake_target), 6 * HOUR);
    ca.now += due_in(&fake_target);
    attempt(1);
    assert_int_equal(due_in(&fake_target), DAY);
}

static void a_wrong_clock_neither_floods_nor_stops_orders(void **state)
{
    (void)state;
    clock_ahead_s = 1000 * DAY;
    attempt(NO_KILL);
    assert_int_equal(due_in(&fake_target), 9 * DAY);
    attempt(1);
    clock_ahead_s = 0;
    assert_int_equal(due_in(&fake_target), 60 * DAY);
}

static void retry_after_is_obeyed_up_to_a_day(void **state)
{
    (void)state;
    set_fault(CA "new-order", 429, PROBLEM("rateLimited", "too many"));
    fault.answer.retry_after_s = 3 * HOUR;
    attempt(NO_KILL);
    acme_schedule_hurry(&disk);
    assert_int_equal(due_in(&fake_target), 3 * HOUR);
    fault.answer.retry_after_s = UINT64_MAX;
    attempt(NO_KILL);
    assert_int_equal(due_in(&fake_target), DAY);
}

static void a_failure_keeps_the_certificate_and_gives_the_reason(void **state)
{
    static const struct {
        const char *url;
        unsigned status, orders; /* The orders are those of this attempt and the next. */
        const char *body, *reason;
    } cases[] = {
        {CA "directory", 200, 1, "<html>", "lacks an https URL"},
        {CA "directory", 200, 1, "{\"newNonce\":\"http://ca.test/\"}", "lacks an https URL"},
        {CA "account", 400, 1, PROBLEM("badNonce", "stale"), "400: badNonce: stale"},
        {CA "account", 201, 1, "{}", "named no account"},
        {CA "new-order", 400, 1, "{\"detail\":\"a\\nb\",\"subproblems\":[{\"detail\":\"c\"}]}", "400: a?b: c"},
        {CA "authorization/0", 200, 2,
         "{\"status\":\"pending\",\"identifier\":{\"value\":\"example.test\"},"
         "\"challenges\":[{\"type\":\"http-01\",\"token\":\"../x\"}]}",
         "no usable http-01"},
        {CA "order", 200, 1, "{\"status\":\"processing\"}", "in time"},
        {CA "order", 200, 2, "{\"status\":\"invalid\",\"error\":" PROBLEM("caa", "no") "}", "invalid: caa: no"},
        {CA "finalize", 400, 2, PROBLEM("badCSR", "weak"), "badCSR: weak"},
        {CA "chain", 403, 1, "", "answers 403"},
        {CA "chain", 404, 1, "", "answers 404"},
        {CA "chain", 503, 1, "", "answers 503"},
        {CA "chain", 200, 2, "text", "is empty"},
        {CA "chain", 200, 2, disk.certificate.chain, "for another key"},
    };
    (void)state;
    attempt(NO_KILL);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct acme_certificate old = disk.certificate;
        ca.orders = 0;
        set_fault(cases[i].url, cases[i].status, cases[i].body);
        attempt(NO_KILL);
        assert_has(disk.attempts.reason, cases[i].reason);
        assert_string_equal(disk.certificate.chain, old.chain);
        assert_string_equal(disk.certificate.key, old.key);
        fault.times = 0;
        attempt(NO_KILL);
        assert_int_equal(disk.attempts.count, 0);
        assert_int_equal(ca.orders, cases[i].orders);
    }
}

static void refused_nonces_and_a_forgotten_order_fail_no_attempt(void **state)
{
    (void)state;
    set_fault(CA "finalize", 400, PROBLEM("badNonce", ""));
    fault.times = 10;
    attempt(NO_KILL);
    assert_int_equal(disk.attempts.count, 0);
    attempt(REQUESTS);
    set_fault(CA "order", 404, "");
    fault.times = 1;
    attempt(NO_KILL);
    assert_int_equal(disk.attempts.count, 0);
    assert_int_equal(ca.orders, 3);
}

static void an_authority_whose_replica_lags_fails_no_attempt(void **state)
{
    static const char *const urls[] = {CA "authorization/0", CA "order", CA "chain"};
    for (size_t i = 0; i < ARRAY_SIZE(urls); i++) {
        reset(state);
        set_fault(urls[i], 404, "");
        fault.times = 2;
        attempt(NO_KILL);
        assert_int_equal(disk.attempts.count, 0);
        assert_int_equal(ca.issued, 1);
    }
}

static void a_chain_with_a_key_or_other_names_is_refused(void **state)
{
    (void)state;
    attempt(REQUESTS);
    slice_cstr(slice_str(disk.account_key), ca.chain + strlen(ca.chain), ACME_KEY_SIZE);
    attempt(NO_KILL);
    assert_has(disk.attempts.reason, "not a certificate");
    attempt(REQUESTS);
    fake_issue(&ca, disk.order.key, "DNS:other.test");
    attempt(NO_KILL);
    assert_has(disk.attempts.reason, "lacks one of the hosts");
    assert_string_equal(disk.certificate.chain, "");
}

/* ---- names that fail ---- */

enum { VALIDATIONS_MAX = 4000 };

static char hosts[ACME_HOSTS_MAX][32];
static uint32_t dead_from; /* the place of the first name that does not lead to the gateway */
/* The failed validations of the last name. */
static int64_t failed_at[VALIDATIONS_MAX];
static size_t failed_count;
/* The attempts of pass(), each of which may place an order. */
static int64_t attempted_at[VALIDATIONS_MAX];
static size_t attempted_count;

static bool is_alive(const char *host)
{
    if (dead_from < target.hosts_count && strcmp(host, hosts[target.hosts_count - 1]) == 0) {
        assert_in_range(failed_count, 0, VALIDATIONS_MAX - 1);
        failed_at[failed_count++] = ca.now;
    }
    return strtoul(host + 1, NULL, 10) < dead_from;
}

static void list_names(uint32_t count, uint32_t alive)
{
    static char *listed[ACME_HOSTS_MAX];
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(hosts[i], sizeof(hosts[i]), "n%u.test", i);
        listed[i] = hosts[i];
    }
    target = (struct acme_target){fake_target.url, listed, count};
    acme_schedule_set_target(&disk, &target);
    ca.validates = is_alive;
    dead_from = alive;
    failed_count = attempted_count = 0;
}

/* Runs each attempt that becomes due within that time. */
static void pass(int64_t seconds, unsigned kill_after)
{
    const int64_t end = ca.now + seconds;
    for (int64_t at; (at = acme_schedule_next(&disk, ca.now).at) <= end; attempt(kill_after)) {
        ca.now = at > ca.now ? at : ca.now;
        assert_in_range(attempted_count, 0, VALIDATIONS_MAX - 1);
        attempted_at[attempted_count++] = ca.now;
    }
    ca.now = end;
}

/* Let's Encrypt's limits are buckets: no span of time may have more events than the burst and its refill. */
static void assert_within_bucket(const int64_t *at, size_t count, int64_t burst, int64_t refill_s)
{
    for (size_t last = 0; last < count; last++)
        for (size_t first = 0; first < last; first++)
            if ((int64_t)(last - first) >= burst + (at[last] - at[first]) / refill_s)
                fail_msg("events %zu to %zu took %lld s", first, last, (long long)(at[last] - at[first]));
}

/* A name may fail five times, and then every 12 minutes; 1,152 times in a row, and then daily. An account may place 300
 * orders, and then one every 36 s. */
static void assert_within_limits(void)
{
    assert_within_bucket(failed_at, failed_count, 5, 12 * MINUTE);
    assert_within_bucket(failed_at, failed_count, 1152, DAY);
    assert_within_bucket(attempted_at, attempted_count, 300, 36);
}

/* Keeps only what the files have. */
static void restart(void)
{
    struct buf state = {0}, names = {0};
    acme_state_encode(&disk, &state);
    acme_names_encode(&disk, &names);
    assert_int_equal(acme_state_decode(buf_slice(&state), &disk, NULL), BG_OK);
    assert_int_equal(acme_names_decode(buf_slice(&names), &disk, NULL), BG_OK);
    acme_schedule_set_target(&disk, &target);
    buf_fini(&state);
    buf_fini(&names);
}

static void retry(void)
{
    acme_schedule_hurry(&disk);
    pass(0, NO_KILL);
}

static void a_dead_name_keeps_no_other_from_its_certificate(void **state)
{
    (void)state;
    list_names(3, 2);
    pass(0, NO_KILL);
    assert_true(disk.names[0].is_certified && disk.names[1].is_certified && !disk.names[2].is_certified);
    assert_has(disk.names[2].reason, "cannot validate n2.test");
    pass(30 * DAY, NO_KILL);
    assert_int_equal(ca.issued, 1);

    dead_from = 3;
    acme_schedule_hurry(&disk);
    pass(0, NO_KILL);
    assert_true(disk.names[0].is_certified && disk.names[2].is_certified);
    assert_string_equal(disk.certificate.target, disk.target); /* Release 0.8.0 then orders nothing. */
    list_names(4, 3);
    acme_schedule_hurry(&disk);
    pass(DAY, NO_KILL);
    assert_int_equal(ca.issued, 2);
}

static void two_years_of_a_dead_name_stay_within_the_limits(void **state)
{
    (void)state;
    list_names(2, 2);
    pass(0, NO_KILL);
    dead_from = 1;
    for (unsigned renewals = 1; renewals <= 13; renewals++) {
        pass(60 * DAY, NO_KILL);
        assert_int_equal(ca.issued, 1 + renewals);
        assert_int_equal(disk.certificate.not_before, ca.now);
    }
    assert_within_limits();
    assert_in_range(failed_count, 720, 720 + 49);
    assert_int_equal(failed_at[failed_count - 1] - failed_at[failed_count - 2], DAY);
}

static void neither_an_operator_nor_crashes_exceed_the_limits(void **state)
{
    enum { AFTER_THE_CHALLENGE = 6 };
    static const unsigned kills[] = {NO_KILL, AFTER_THE_CHALLENGE};
    for (size_t i = 0; i < ARRAY_SIZE(kills); i++) {
        reset(state);
        list_names(1, 0);
        while (ca.now < START + 90 * DAY) {
            acme_schedule_hurry(&disk);
            pass(ca.now < START + HOUR ? 1 : MINUTE, kills[i]);
        }
        assert_within_limits();
        assert_in_range(failed_count, 200, 500 + 49 + 90);
        assert_int_equal(attempted_at[attempted_count - 1] - attempted_at[attempted_count - 2], DAY);
    }
}

static void a_retry_never_postpones_the_automatic_attempt(void **state)
{
    enum { DEAD_NAME, OUTAGE, REFUSED_AT_THE_END, CAUSES };
    for (int cause = 0; cause < CAUSES; cause++) {
        reset(state);
        list_names(1, cause != DEAD_NAME);
        if (cause == OUTAGE)
            set_fault(CA "directory", 503, "");
        if (cause == REFUSED_AT_THE_END)
            set_fault(CA "finalize", 403, PROBLEM("caa", "not for n0.test"));
        pass(5 + MINUTE + 100, NO_KILL);
        assert_int_equal(due_in(&target), 500);
        retry();
        assert_int_equal(attempted_at[attempted_count - 1], ca.now);
        restart();
        assert_int_equal(due_in(&target), 500);
        pass(500, NO_KILL);
        for (int hours = 0; hours < 15; hours++) {
            pass(HOUR / 2, NO_KILL);
            retry();
            assert_int_equal(due_in(&target), HOUR / 2);
            pass(HOUR / 2, NO_KILL);
        }
    }
}

static void with_its_failures_used_up_a_name_waits_12_minutes(void **state)
{
    (void)state;
    list_names(1, 0);
    pass(5 + MINUTE, NO_KILL);
    for (size_t refills = 0; refills < 8; refills++) {
        restart();
        for (int i = 0; i < 3; i++)
            retry();
        assert_int_equal(failed_count, 5 + refills);
        assert_in_range(due_in(&target), 10 * MINUTE, 12 * MINUTE);
        ca.now += due_in(&target);
    }
    dead_from = 1;
    pass(0, NO_KILL);
    assert_int_equal(ca.issued, 1);
}

static void retries_of_names_that_failed_apart_share_their_orders(void **state)
{
    enum { NAMES = 30 };
    (void)state;
    for (uint32_t count = 1; count <= NAMES; count++) {
        list_names(count, 0);
        pass(23, NO_KILL);
    }
    for (int minute = 0; minute < 60; minute++) {
        ca.orders = minute == 30 ? 0 : ca.orders;
        acme_schedule_hurry(&disk);
        pass(MINUTE, NO_KILL);
    }
    assert_in_range(ca.orders, 2, 30 * MINUTE / 36);
}

static void the_failures_that_release_0_9_has_stored_count(void **state)
{
    static const char names[] = "{\"version\":1,\"names\":[{\"host\":\"n0.test\",\"reason\":\"no DNS\",\"failures\":5,"
                                "\"failed_at_1\":1800000080,\"failed_at_2\":1800000070,\"failed_at_3\":1800000065,"
                                "\"failed_at_4\":1800000005,\"failed_at_5\":1800000000}]}";
    (void)state;
    assert_int_equal(acme_names_decode(slice_str(names), &disk, NULL), BG_OK);
    list_names(1, 0);
    ca.now += 80;
    assert_string_equal(disk.names[0].reason, "no DNS");
    assert_int_equal(due_in(&target), HOUR);
    retry();
    assert_int_equal(due_in(&target), 12 * MINUTE - 80);
}

static void damaged_records_of_names_stop_no_renewal(void **state)
{
    static const char *const texts[] = {"", "{\"version\":1,\"na", "{\"version\":1,\"names\":[{\"host\":\"a\"}]}"};
    (void)state;
    attempt(NO_KILL);
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        assert_int_equal(acme_names_decode(slice_str(texts[i]), &disk, NULL), BG_OK);
        assert_int_equal(due_in(&target), 60 * DAY);
    }
    assert_int_equal(acme_names_decode(SLICE_LIT("{\"version\":2}"), &disk, NULL), BG_EINVAL);
}

static void a_hundred_names_that_fail_share_their_orders(void **state)
{
    (void)state;
    list_names(ACME_HOSTS_MAX, 0);
    pass(60, NO_KILL);
    assert_int_equal(ca.orders, 2);
    dead_from = ACME_HOSTS_MAX;
    pass(60, NO_KILL);
    assert_int_equal(ca.orders, 4);
    assert_int_equal(ca.issued, 1);
    assert_string_equal(disk.certificate.target, disk.target);
}

static void a_refused_order_fails_the_names_that_it_concerns(void **state)
{
    static const struct {
        unsigned status, retry_after_s;
        const char *body;
        bool is_failing[2];
    } cases[] = {
        {400, 0, PROBLEM("rejectedIdentifier", "Cannot issue for \\\"n1.test\\\""), {false, true}},
        {429, 0, PROBLEM("rateLimited", "prevented from requesting certificates for n1.test."), {false, true}},
        {400, 0, "{\"detail\":\"n0.test\",\"subproblems\":[{\"identifier\":{\"value\":\"n1.test\"}}]}", {false, true}},
        {400, 0, PROBLEM("malformed", "www.n1.test, n1.test.org and an1.test"), {false, false}},
        {429, 60, PROBLEM("rateLimited", "too many certificates for n1.test"), {false, true}},
        {429, 60, PROBLEM("rateLimited", "too many new orders from this account"), {false, false}},
        {503, 60, PROBLEM("serverInternal", "no answer for n1.test"), {false, false}},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        reset(state);
        list_names(2, 2);
        set_fault(CA "new-order", cases[i].status, cases[i].body);
        fault.answer.retry_after_s = cases[i].retry_after_s;
        fault.times = 1;
        pass(0, NO_KILL);
        assert_int_equal(acme_name_is_failing(&disk.names[0]), cases[i].is_failing[0]);
        assert_int_equal(acme_name_is_failing(&disk.names[1]), cases[i].is_failing[1]);
        assert_int_equal(disk.names[0].is_certified, cases[i].is_failing[1]);
    }
}

/* The limit is that of n1.test, and refuses each order with the third name. The second one has no DNS for a while. */
static void the_limit_of_a_domain_holds_up_only_its_new_name(void **state)
{
    static char listed[][16] = {"n0.n1.test", "n1.test.org", "n0.new.n1.test"};
    char *const names[] = {listed[0], listed[1], listed[2]};
    (void)state;
    list_names(1, 1);
    target = (struct acme_target){fake_target.url, names, 2};
    acme_schedule_set_target(&disk, &target);
    pass(0, NO_KILL);
    target.hosts_count = 3;
    acme_schedule_set_target(&disk, &target);
    set_fault(CA "new-order", 429, PROBLEM("rateLimited", "too many certificates already issued for \\\"n1.test\\\""));
    fault.answer.retry_after_s = DAY;
    fault.name = listed[2];
    pass(0, NO_KILL);
    assert_false(acme_name_is_failing(&disk.names[0]));
    assert_has(disk.names[2].reason, "too many certificates");
    restart();
    acme_schedule_hurry(&disk);
    assert_int_equal(acme_schedule_due_at(&disk, &disk.names[2], ca.now), ca.now + DAY);
    assert_int_equal(acme_schedule_due_at(&disk, &disk.names[1], ca.now), ca.now);

    pass(62 * DAY, NO_KILL);
    assert_int_equal(ca.issued, 2);
    dead_from = 3;
    pass(3 * DAY, NO_KILL);
    assert_true(disk.names[0].is_certified && disk.names[1].is_certified && !disk.names[2].is_certified);
    fault.times = 0;
    pass(3 * DAY, NO_KILL);
    assert_string_equal(disk.certificate.target, disk.target);
    assert_int_equal(ca.issued, 4);
}

static void the_pause_of_release_0_8_holds_and_its_failures_count(void **state)
{
    (void)state;
    list_names(2, 1);
    disk.names_count = 0;
    disk.attempts = (struct acme_attempts){.count = 4, .last_at = ca.now};
    acme_target_digest(&target, disk.attempts.target);
    acme_schedule_set_target(&disk, &target);
    assert_int_equal(due_in(&target), HOUR);
    for (int i = 0; i < 10; i++) {
        acme_schedule_hurry(&disk);
        pass(60, NO_KILL);
    }
    assert_int_equal(failed_count, 1);
    assert_int_equal(ca.issued, 1);
}

/* ---- the store ---- */

static void assert_private_file(const char *path, struct slice content)
{
    struct buf text = {0};
    struct stat st;
    assert_int_equal(file_read_disk(path, 65536, &text, &st, NULL), BG_OK);
    assert_true(slice_eq(buf_slice(&text), content));
    assert_int_equal(st.st_mode & 0777, 0600);
    buf_fini(&text);
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st;
    (void)type;
    (void)at;
    return remove(path);
}

static void assert_refused(const struct acme_store *store, const char *text, const char *reason)
{
    struct err e;
    FILE *file = fopen("a/b/state.json", "w");
    assert_true(file && fputs(text, file) >= 0 && fclose(file) == 0);
    assert_int_equal(acme_store_acquire(store, &disk, &e), BG_EINVAL);
    assert_has(e.text, reason);
    assert_private_file("a/b/state.json", slice_str(text));
}

/* It changes the working directory, so it is the last test. */
static void the_store_keeps_format_1_for_one_process(void **state)
{
    char top[] = "/tmp/beamgate-acme-XXXXXX";
    struct acme_store first, second;
    struct buf sample = {0};
    (void)state;
    assert_int_equal(file_read_disk("tests/data/fuzz/acme/state-1.json", 65536, &sample, NULL, NULL), BG_OK);
    assert_true(mkdtemp(top) && chdir(top) == 0);
    assert_int_equal(acme_store_check("a/b", NULL), BG_OK);
    assert_int_not_equal(access("a", F_OK), 0);
    assert_int_equal(acme_store_open(&first, "a/b", NULL), BG_OK);
    assert_int_equal(acme_store_open(&second, "a/b/lock/c", NULL), BG_ESYS);
    assert_int_equal(acme_store_open(&second, "a/b", NULL), BG_OK);
    assert_int_equal(acme_store_acquire(&first, &disk, NULL), BG_OK);
    assert_int_equal(acme_store_acquire(&second, &disk, NULL), BG_EEXIST);

    assert_int_equal(acme_state_decode(buf_slice(&sample), &disk, NULL), BG_OK);
    disk.names[disk.names_count++] = (struct acme_name){.host = "example.test", .failed_at = {START + 1}};
    assert_int_equal(acme_store_save(&first, &disk, NULL), BG_OK);
    assert_private_file("a/b/state.json", buf_slice(&sample));
    assert_private_file("a/b/.well-known/acme-challenge/t0ken", SLICE_LIT("t0ken.proof"));

    assert_int_equal(unlink("a/b/certificate.pem"), 0); /* as after a kill between the two writes */
    acme_store_close(&first);
    assert_int_equal(acme_store_acquire(&second, &disk, NULL), BG_OK);
    assert_int_equal(due_in(&fake_target), 60 * DAY);
    assert_int_equal(disk.names[0].failed_at[0], START + 1);
    disk.order = (struct acme_order){0};
    assert_private_file("a/b/certificate.pem", SLICE_LIT("chain\nkey\n"));
    assert_int_equal(acme_store_save(&second, &disk, NULL), BG_OK);
    assert_int_not_equal(access("a/b/.well-known/acme-challenge/t0ken", F_OK), 0);

    assert_refused(&second, "{\"version\": 2}", "only a later release can read");
    assert_refused(&second, "{\"version\": 1}", "account_key is damaged");
    assert_refused(&second, "", "it is damaged");
    acme_store_close(&second);
    buf_fini(&sample);
    assert_int_equal(nftw(top, remove_entry, 8, FTW_DEPTH | FTW_PHYS), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(renewal_follows_the_lifetime_with_a_new_key, reset),
        cmocka_unit_test_setup(only_a_new_name_is_due_at_once, reset),
        cmocka_unit_test_setup(a_kill_at_any_step_costs_no_second_certificate, reset),
        cmocka_unit_test_setup(a_crash_loop_keeps_the_backoff, reset),
        cmocka_unit_test_setup(a_wrong_clock_neither_floods_nor_stops_orders, reset),
        cmocka_unit_test_setup(retry_after_is_obeyed_up_to_a_day, reset),
        cmocka_unit_test_setup(a_failure_keeps_the_certificate_and_gives_the_reason, reset),
        cmocka_unit_test_setup(refused_nonces_and_a_forgotten_order_fail_no_attempt, reset),
        cmocka_unit_test_setup(an_authority_whose_replica_lags_fails_no_attempt, reset),
        cmocka_unit_test_setup(a_chain_with_a_key_or_other_names_is_refused, reset),
        cmocka_unit_test_setup(a_dead_name_keeps_no_other_from_its_certificate, reset),
        cmocka_unit_test_setup(two_years_of_a_dead_name_stay_within_the_limits, reset),
        cmocka_unit_test_setup(neither_an_operator_nor_crashes_exceed_the_limits, reset),
        cmocka_unit_test_setup(a_retry_never_postpones_the_automatic_attempt, reset),
        cmocka_unit_test_setup(with_its_failures_used_up_a_name_waits_12_minutes, reset),
        cmocka_unit_test_setup(retries_of_names_that_failed_apart_share_their_orders, reset),
        cmocka_unit_test_setup(the_failures_that_release_0_9_has_stored_count, reset),
        cmocka_unit_test_setup(damaged_records_of_names_stop_no_renewal, reset),
        cmocka_unit_test_setup(a_hundred_names_that_fail_share_their_orders, reset),
        cmocka_unit_test_setup(a_refused_order_fails_the_names_that_it_concerns, reset),
        cmocka_unit_test_setup(the_limit_of_a_domain_holds_up_only_its_new_name, reset),
        cmocka_unit_test_setup(the_pause_of_release_0_8_holds_and_its_failures_count, reset),
        cmocka_unit_test_setup(the_store_keeps_format_1_for_one_process, reset),
    };
    return cmocka_run_group_tests_name("acme", tests, NULL, NULL);
}
