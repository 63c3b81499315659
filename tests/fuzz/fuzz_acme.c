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
    assert_always(acme_state_due_at(s, s->attempts.target, NOW) == acme_state_due_at(&again, s->attempts.target, NOW));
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
    struct acme_attempt *a = acme_attempt_new(s, &fake_target, NOW);
    const struct acme_step *step = acme_attempt_step(a);
    for (; step->url; step = acme_attempt_step(a)) {
        assert_always(slice_begins_nocase(slice_str(step->url), "https://") && step->wait_s <= 60);
        struct slice text = slice_split(input, '~');
        const struct acme_answer answer = text.len ? parse_answer(text) : fake_answer(ca, step->url, s);
        acme_attempt_answer(a, &answer, NOW);
        check_state(s);
    }
    assert_always(step->save && (s->attempts.count ? s->attempts.reason[0] : s->certificate.chain[0]));
    assert_always(acme_state_due_at(s, s->attempts.count ? s->attempts.target : s->certificate.target, NOW) > NOW);
    acme_attempt_free(a);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct acme_state s;
    struct fake_authority ca = {.now = NOW, .lifetime_s = 86400};
    struct slice input = slice_make(data, size);
    if (acme_state_decode(input, &s, NULL) == BG_OK) {
        check_state(&s);
        return 0;
    }
    attempt(&ca, &s, &input);
    if (input.len)
        attempt(&ca, &s, &input);
    return 0;
}
