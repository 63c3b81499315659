/*
 * fuzz_acme.c: the answers of an ACME authority, and the stored state. The input is answers with "~" between them, each
 * as STATUS|NONCE|LOCATION|BODY. For an empty one, and after the last, a sound authority answers.
 */
#include "fuzz.h"

#include "base/text.h"
#include "fake_authority.h"

enum { NOW = 1800000000 };

static void check_state(const struct acme_state *s)
{
    static struct acme_state again;
    struct buf text = {0};
    acme_state_encode(s, &text);
    assert_always(buf_ok(&text) && acme_state_decode(buf_slice(&text), &again, NULL) == BG_OK);
    buf_reset(&text);
    acme_names_encode(s, &text);
    assert_always(buf_ok(&text) && acme_names_decode(buf_slice(&text), &again, NULL) == BG_OK);
    assert_always(again.names_count == s->names_count && again.attempts.count == s->attempts.count);
    assert_always(!strpbrk(s->order.token, "./"));
    buf_fini(&text);
}

static struct acme_answer parse_answer(struct slice text)
{
    struct acme_answer answer = {.retry_after_s = UINT64_MAX >> text.len % 64};
    answer.error = slice_decimal(slice_split(&text, '|'), 999, &answer.status) ? NULL : "no answer";
    answer.nonce = slice_split(&text, '|');
    answer.location = slice_split(&text, '|');
    answer.body = text;
    return answer;
}

static void attempt(struct fake_authority *ca, struct acme_state *s, struct slice *input)
{
    ca->now = acme_schedule_next(s, ca->now).at > ca->now ? acme_schedule_next(s, ca->now).at : ca->now;
    const struct acme_plan plan = acme_schedule_next(s, ca->now);
    struct acme_attempt *a = acme_attempt_new(s, fake_target.url, &plan, ca->now);
    const struct acme_step *step = acme_attempt_step(a);
    for (; step->url; step = acme_attempt_step(a)) {
        assert_always(slice_begins_nocase(slice_str(step->url), "https://") && step->wait_s <= 60);
        struct slice text = slice_split(input, '~');
        const struct acme_answer answer = text.len ? parse_answer(text) : fake_answer(ca, step, s);
        acme_attempt_answer(a, &answer, ca->now);
        check_state(s);
    }
    bool has_passed_trial = plan.is_trial && !acme_name_is_failing(s->names) && !s->attempts.count;
    assert_always(step->save && (!s->attempts.count || s->attempts.reason[0]));
    assert_always(has_passed_trial || acme_schedule_next(s, ca->now).at > ca->now);
    acme_attempt_free(a);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct acme_state s;
    static struct fake_authority ca;
    struct slice input = slice_make(data, size);
    ca = (struct fake_authority){.now = NOW, .lifetime_s = 86400};
    bool is_stored = acme_state_decode(input, &s, NULL) == BG_OK ||
                     (acme_names_decode(input, &s, NULL) == BG_OK && !s.names_were_damaged);
    acme_schedule_set_target(&s, &fake_target);
    if (is_stored) {
        check_state(&s);
        assert_always(acme_schedule_next(&s, NOW).at < INT64_MAX);
        return 0;
    }
    attempt(&ca, &s, &input);
    if (input.len)
        attempt(&ca, &s, &input);
    return 0;
}
