/*
 * acme_attempt.c: see acme_attempt.h. The requests are, in this order:
 *
 *   directory, nonce, account, [the stored order], new order, (authorization, challenge)..., order, finalize, chain
 *
 * A name that fails does not end the attempt before the other names have been validated, so one order finds all that
 * fail. A trial ends after the validations.
 *
 * Invariants: an attempt places at most one order. Its URL and key are stored before it is finalized, so a certificate
 * that was issued is never lost. The certificate in the state is replaced only by one that has been checked.
 */
#include "acme/acme_attempt.h"

#include <stdio.h>
#include <stdlib.h>

#include "acme_crypto.h"
#include "acme_problem.h"
#include "base/text.h"

enum {
    NONCE_RETRIES_MAX = 20, /* for each request */
    POLLS_MAX = 20,         /* for each authorization, and for the order */
    POLL_PAUSE_MAX_S = 60,
    RETRY_AFTER_MAX_S = 86400
};

/* The request whose answer is awaited. */
enum phase { DIRECTORY, NONCE, ACCOUNT, STORED_ORDER, NEW_ORDER, AUTHORIZATION, CHALLENGE, ORDER, FINALIZE, CHAIN };

struct acme_attempt {
    struct acme_state *state;
    struct acme_target target;               /* the authority, and the hosts of this attempt */
    char *hosts[ACME_HOSTS_MAX];             /* those of the target */
    struct acme_name *names[ACME_HOSTS_MAX]; /* their records in the state */
    bool has_failed[ACME_HOSTS_MAX];         /* whether the authority has refused each in this attempt */
    bool is_trial;
    int64_t now; /* the time of the last answer */
    enum phase phase;
    json_t *directory;
    char account[ACME_URL_SIZE];
    char nonce[ACME_URL_SIZE];
    json_t *authorizations;     /* the URLs of the order's authorizations */
    size_t authorized;          /* the number of those that are settled */
    bool challenge_sent;        /* whether the current one's validation has been asked for */
    struct acme_name *counted;  /* the name for which that validation has been counted as failed, or NULL */
    struct acme_name uncounted; /* its record before that */
    bool csr_sent, has_certificate;
    unsigned polls, nonce_retries;
    struct acme_step step;
    char url[ACME_URL_SIZE];
    struct buf payload, signed_payload;
};

/* ---- reading ---- */

static bool has_status(const json_t *object, const char *status)
{
    return strcmp(acme_text_of(object, "status"), status) == 0;
}

static bool is_url(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.ptr[i] <= ' ' || text.ptr[i] > '~')
            return false;
    return text.len < ACME_URL_SIZE && slice_begins_nocase(text, "https://");
}

static const json_t *http_challenge(const json_t *authorization)
{
    const json_t *all = json_object_get(authorization, "challenges");
    for (size_t i = 0; i < json_array_size(all); i++)
        if (strcmp(acme_text_of(json_array_get(all, i), "type"), "http-01") == 0)
            return json_array_get(all, i);
    return NULL;
}

/* Returns the place of the name that an identifier stands for, or -1. */
static int place_of(const struct acme_attempt *a, const json_t *identifier)
{
    for (uint32_t i = 0; i < a->target.hosts_count; i++)
        if (strcasecmp(a->hosts[i], acme_text_of(identifier, "value")) == 0)
            return (int)i;
    return -1;
}

static bool is_for_our_names(const struct acme_attempt *a, const json_t *order)
{
    const json_t *identifiers = json_object_get(order, "identifiers");
    for (size_t i = 0; i < json_array_size(identifiers); i++)
        if (place_of(a, json_array_get(identifiers, i)) < 0)
            return false;
    return json_array_size(identifiers) == a->target.hosts_count;
}

/* ---- ending ---- */

/* What a failure means for the open order. */
enum order_fate { KEEP_ORDER, DROP_ORDER };

static bool has_failed_names(const struct acme_attempt *a)
{
    for (uint32_t i = 0; i < a->target.hosts_count; i++)
        if (a->has_failed[i])
            return true;
    return false;
}

/* Names that have failed together get the same time, so that they are tried together. */
static void end(struct acme_attempt *a, enum order_fate fate)
{
    for (uint32_t i = 0; i < a->target.hosts_count; i++)
        if (a->has_failed[i])
            acme_name_pause(a->names[i], a->now, a->state->attempts.retry_after_s);
    if (fate == DROP_ORDER)
        a->state->order = (struct acme_order){0};
    a->step = (struct acme_step){.save = true};
}

/* The authority has done its part, whatever it has said of the names. A Retry-After holds only for those that failed.
 */
static void finish(struct acme_attempt *a)
{
    end(a, DROP_ORDER);
    a->state->attempts = (struct acme_attempts){0};
}

static void PRINTF_LIKE(3, 4) fail(struct acme_attempt *a, enum order_fate fate, const char *format, ...)
{
    struct acme_attempts *attempts = &a->state->attempts;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(attempts->reason, sizeof(attempts->reason), format, args);
    va_end(args);
    acme_make_printable(attempts->reason);
    attempts->last_at = a->now;
    end(a, fate);
}

static void fail_with(struct acme_attempt *a, enum order_fate fate, const char *what, const json_t *problem)
{
    char reason[ACME_REASON_SIZE];
    acme_problem_describe(problem, what, NULL, reason, sizeof(reason));
    fail(a, fate, "%s", reason);
}

static void fail_name(struct acme_attempt *a, uint32_t place, const char *what, const json_t *problem)
{
    struct acme_name *name = a->names[place];
    if (a->counted != name)
        acme_name_count(name, a->now);
    acme_problem_describe(problem, what, name->host, name->reason, sizeof(name->reason));
    a->has_failed[place] = true;
}

static bool concerns_new_name(const struct acme_attempt *a, const json_t *problem)
{
    for (uint32_t i = 0; i < a->target.hosts_count; i++)
        if (!a->names[i]->is_certified && acme_problem_concerns(problem, a->hosts[i]))
            return true;
    return false;
}

/* A refusal that concerns some names is theirs alone. A domain's limit spares renewals, so it is first the new names'.
 */
static void refuse_order(struct acme_attempt *a, enum order_fate fate, const char *what, const json_t *problem)
{
    bool spares_certified = !a->is_trial && acme_problem_is_certificate_limit(problem) && concerns_new_name(a, problem);
    for (uint32_t i = 0; i < a->target.hosts_count; i++)
        if (acme_problem_concerns(problem, a->hosts[i]) && !(spares_certified && a->names[i]->is_certified))
            fail_name(a, i, what, problem);
    if (has_failed_names(a))
        finish(a);
    else
        fail_with(a, fate, what, problem);
}

static void pass_trial(struct acme_attempt *a)
{
    for (uint32_t i = 0; i < a->target.hosts_count; i++)
        a->names[i]->reason[0] = '\0';
    finish(a);
}

/* ---- requests ---- */

static void sign(struct acme_attempt *a)
{
    const char *key = a->state->account_key;
    bool has_account = a->phase != ACCOUNT;
    json_t *header = json_pack("{ss ss ss so}", "alg", "ES256", "nonce", a->nonce, "url", a->url,
                               has_account ? "kid" : "jwk", has_account ? json_string(a->account) : acme_key_jwk(key));
    buf_reset(&a->signed_payload);
    acme_sign(key, header, buf_slice(&a->payload), &a->signed_payload);
    json_decref(header);
    a->step.body = buf_slice(&a->signed_payload);
    if (!buf_ok(&a->payload) || !buf_ok(&a->signed_payload))
        fail(a, DROP_ORDER, "a request cannot be signed");
}

static bool is_signed(enum phase phase)
{
    return phase != DIRECTORY && phase != NONCE;
}

static void request(struct acme_attempt *a, enum phase phase, const char *url)
{
    if (!is_url(slice_optional(url))) {
        fail(a, phase > ACCOUNT ? DROP_ORDER : KEEP_ORDER, "the answer of %s lacks an https URL that ACME needs",
             a->url);
        return;
    }
    a->phase = phase;
    a->nonce_retries = 0;
    a->step.url = slice_cstr(slice_str(url), a->url, sizeof(a->url));
    if (is_signed(phase))
        sign(a);
}

static void fetch(struct acme_attempt *a, enum phase phase, const char *url)
{
    buf_reset(&a->payload);
    request(a, phase, url);
}

/* Takes the reference to the payload. */
static void post(struct acme_attempt *a, enum phase phase, const char *url, json_t *payload)
{
    buf_reset(&a->payload);
    acme_put_json(&a->payload, payload, JSON_COMPACT);
    json_decref(payload);
    request(a, phase, url);
}

static uint32_t poll_pause_s(const struct acme_attempt *a, const struct acme_answer *answer)
{
    uint64_t pause = answer->retry_after_s ? answer->retry_after_s : a->polls;
    return pause < POLL_PAUSE_MAX_S ? (uint32_t)pause : POLL_PAUSE_MAX_S;
}

static void poll_again(struct acme_attempt *a, enum phase phase, const char *url, const struct acme_answer *answer)
{
    if (++a->polls > POLLS_MAX) {
        fail(a, KEEP_ORDER, "the authority has not finished %s in time", url);
        return;
    }
    a->step.wait_s = poll_pause_s(a, answer);
    fetch(a, phase, url);
}

static void place_order(struct acme_attempt *a)
{
    json_t *names = json_array();
    for (uint32_t i = 0; i < a->target.hosts_count; i++)
        json_array_append_new(names, json_pack("{ss ss}", "type", "dns", "value", a->target.hosts[i]));
    a->state->order = (struct acme_order){0};
    post(a, NEW_ORDER, acme_text_of(a->directory, "newOrder"), json_pack("{so}", "identifiers", names));
}

static const char *authorization_url(const struct acme_attempt *a)
{
    return json_string_value(json_array_get(a->authorizations, a->authorized));
}

static void authorize_next(struct acme_attempt *a)
{
    a->polls = 0;
    a->challenge_sent = false;
    a->counted = NULL;
    if (a->authorized < json_array_size(a->authorizations))
        fetch(a, AUTHORIZATION, authorization_url(a));
    else if (has_failed_names(a))
        finish(a);
    else
        fetch(a, ORDER, a->state->order.url);
}

/* ---- answers ---- */

static void on_directory(struct acme_attempt *a, json_t *directory)
{
    a->directory = json_incref(directory);
    fetch(a, NONCE, acme_text_of(directory, "newNonce"));
}

/* For a key that it knows, the authority names the account that exists. */
static void on_nonce(struct acme_attempt *a)
{
    post(a, ACCOUNT, acme_text_of(a->directory, "newAccount"), json_pack("{sb}", "termsOfServiceAgreed", 1));
}

static void on_account(struct acme_attempt *a, const struct acme_answer *answer)
{
    slice_cstr(answer->location, a->account, sizeof(a->account));
    if (!is_url(answer->location))
        fail(a, KEEP_ORDER, "the authority has named no account");
    else if (a->state->order.url[0])
        fetch(a, STORED_ORDER, a->state->order.url);
    else
        place_order(a);
}

static void on_order(struct acme_attempt *a, const struct acme_answer *answer, const json_t *order)
{
    json_t *authorizations = json_object_get(order, "authorizations");
    bool is_open = has_status(order, "pending") || has_status(order, "ready") || has_status(order, "processing");
    bool is_issued = has_status(order, "valid");
    bool is_usable = is_open || is_issued;
    if (a->phase == STORED_ORDER && !(is_usable && is_for_our_names(a, order))) {
        place_order(a);
    } else if (!is_usable || json_array_size(authorizations) > ACME_HOSTS_MAX) {
        refuse_order(a, DROP_ORDER, "the order is invalid", json_object_get(order, "error"));
    } else if (a->is_trial && !has_status(order, "pending")) {
        pass_trial(a);
    } else if (is_issued) {
        fetch(a, CHAIN, acme_text_of(order, "certificate"));
    } else if (has_status(order, "pending") && authorizations && !a->authorizations) {
        a->authorizations = json_incref(authorizations);
        authorize_next(a);
    } else if (has_status(order, "ready") && !a->csr_sent) {
        a->csr_sent = true;
        post(a, FINALIZE, acme_text_of(order, "finalize"),
             json_pack("{so}", "csr", acme_csr(a->state->order.key, &a->target)));
    } else {
        poll_again(a, ORDER, a->state->order.url, answer);
    }
}

static void on_new_order(struct acme_attempt *a, const struct acme_answer *answer, const json_t *body)
{
    struct acme_order *order = &a->state->order;
    if (!is_url(answer->location)) {
        fail(a, DROP_ORDER, "the authority has named no order");
    } else if (!acme_key_generate(order->key)) {
        fail(a, DROP_ORDER, "no key can be made");
    } else {
        slice_cstr(answer->location, order->url, sizeof(order->url));
        order->ordered_at = a->now;
        a->step.save = true;
        on_order(a, answer, body);
    }
}

static void accept_challenge(struct acme_attempt *a, const struct acme_answer *answer, const json_t *challenge,
                             struct acme_name *name)
{
    struct acme_order *order = &a->state->order;
    const char *token = acme_text_of(challenge, "token");
    char thumbprint[ACME_DIGEST_SIZE];
    if (!acme_is_token(token) || !acme_key_thumbprint(a->state->account_key, thumbprint)) {
        fail(a, DROP_ORDER, "the authority offers no usable http-01 challenge");
        return;
    }
    slice_cstr(slice_str(token), order->token, sizeof(order->token));
    (void)snprintf(order->proof, sizeof(order->proof), "%.*s.%s", ACME_TOKEN_SIZE - 1, token, thumbprint);
    a->step.save = true;
    a->challenge_sent = true;
    if (!has_status(challenge, "pending")) {
        poll_again(a, AUTHORIZATION, authorization_url(a), answer);
        return;
    }
    a->counted = name;
    a->uncounted = *name;
    acme_name_count(name, a->now);
    post(a, CHALLENGE, acme_text_of(challenge, "url"), json_object());
}

static void on_authorization(struct acme_attempt *a, const struct acme_answer *answer, const json_t *authorization)
{
    const json_t *challenge = http_challenge(authorization), *problem = json_object_get(challenge, "error");
    bool has_failed_to_the_end = problem && a->polls == POLLS_MAX; /* Some authorities keep trying. */
    int place = place_of(a, json_object_get(authorization, "identifier"));
    if (place < 0 || a->has_failed[place]) {
        fail(a, DROP_ORDER, "the authority asks to validate a name that was not ordered, or one name twice");
    } else if (has_status(authorization, "valid")) {
        if (a->counted == a->names[place])
            *a->names[place] = a->uncounted;
        a->names[place]->reason[0] = '\0';
        a->authorized++;
        authorize_next(a);
    } else if (!has_status(authorization, "pending") || has_failed_to_the_end) {
        char what[sizeof(ACME_NOT_VALIDATED) + ACME_HOST_SIZE];
        (void)snprintf(what, sizeof(what), ACME_NOT_VALIDATED "%s", a->hosts[place]);
        fail_name(a, (uint32_t)place, what, problem);
        a->authorized++;
        authorize_next(a);
    } else if (a->challenge_sent) {
        poll_again(a, AUTHORIZATION, authorization_url(a), answer);
    } else {
        accept_challenge(a, answer, challenge, a->names[place]);
    }
}

static void on_chain(struct acme_attempt *a, const struct acme_answer *answer)
{
    struct acme_state *s = a->state;
    struct acme_certificate issued = {.ordered_at = s->order.ordered_at};
    memcpy(issued.key, s->order.key, sizeof(issued.key));
    acme_target_digest(&a->target, issued.target);
    const char *problem = acme_chain_read(answer->body, &a->target, &issued);
    if (problem) {
        fail(a, DROP_ORDER, "the authority's certificate %s", problem);
        return;
    }
    s->certificate = issued;
    a->has_certificate = true;
    for (uint32_t i = 0; i < s->names_count; i++)
        s->names[i].is_certified = false;
    for (uint32_t i = 0; i < a->target.hosts_count; i++) {
        a->names[i]->is_certified = true;
        acme_name_reset(a->names[i]);
    }
    finish(a);
}

static void on_success(struct acme_attempt *a, const struct acme_answer *answer, json_t *body)
{
    switch (a->phase) {
    case DIRECTORY:
        on_directory(a, body);
        break;
    case NONCE:
        on_nonce(a);
        break;
    case ACCOUNT:
        on_account(a, answer);
        break;
    case NEW_ORDER:
        on_new_order(a, answer, body);
        break;
    case AUTHORIZATION:
        on_authorization(a, answer, body);
        break;
    case CHALLENGE:
        poll_again(a, AUTHORIZATION, authorization_url(a), answer);
        break;
    case STORED_ORDER:
    case ORDER:
    case FINALIZE:
        on_order(a, answer, body);
        break;
    case CHAIN:
        on_chain(a, answer);
        break;
    }
}

static void give_up(struct acme_attempt *a, const struct acme_answer *answer, const json_t *problem,
                    enum order_fate fate)
{
    char what[48];
    bool sends_names = a->phase == NEW_ORDER || a->phase == FINALIZE;
    (void)snprintf(what, sizeof(what), "the authority answers %u", answer->status);
    a->state->attempts.retry_after_s =
        answer->retry_after_s < RETRY_AFTER_MAX_S ? (int64_t)answer->retry_after_s : RETRY_AFTER_MAX_S;
    if (sends_names && answer->status / 100 == 4)
        refuse_order(a, fate, what, problem);
    else
        fail_with(a, fate, what, problem);
}

static void on_refusal(struct acme_attempt *a, const struct acme_answer *answer, const json_t *problem)
{
    bool is_bad_nonce = is_signed(a->phase) && acme_problem_is(problem, "badNonce");
    bool is_temporary = is_bad_nonce || answer->status == 429 || answer->status >= 500;
    bool concerns_order = a->phase > ACCOUNT && a->phase != CHAIN;
    /* What the authority has just named may not have reached all its servers. */
    bool may_lag = answer->status == 404 && (a->phase == AUTHORIZATION || a->phase == ORDER || a->phase == CHAIN);
    if (is_bad_nonce && ++a->nonce_retries <= NONCE_RETRIES_MAX) {
        a->step.url = a->url;
        sign(a);
    } else if (may_lag && ++a->polls <= POLLS_MAX) {
        a->step = (struct acme_step){.url = a->url, .wait_s = poll_pause_s(a, answer)};
        sign(a);
    } else if (a->phase == STORED_ORDER && !is_temporary) {
        place_order(a);
    } else {
        give_up(a, answer, problem, concerns_order && !is_temporary ? DROP_ORDER : KEEP_ORDER);
    }
}

void acme_attempt_answer(struct acme_attempt *a, const struct acme_answer *answer, int64_t now)
{
    assert_always(a->step.url);
    json_t *body = json_loadb(answer->body.ptr, answer->body.len, 0, NULL);
    a->now = now;
    a->step = (struct acme_step){0};
    if (answer->nonce.len)
        slice_cstr(answer->nonce, a->nonce, sizeof(a->nonce));
    if (answer->error)
        fail(a, KEEP_ORDER, "%s: %s", a->url, answer->error);
    else if (answer->status / 100 == 2)
        on_success(a, answer, body);
    else
        on_refusal(a, answer, body);
    json_decref(body);
}

/* ---- the attempt ---- */

static void count_attempt(struct acme_state *s, int64_t now)
{
    enum { ORDER_KEPT_S = 2 * RETRY_AFTER_MAX_S }; /* An order that is stuck must not block all later ones. */
    if (now - s->order.ordered_at > ORDER_KEPT_S)
        s->order = (struct acme_order){0};
    memcpy(s->attempts.target, s->target, sizeof(s->target));
    acme_attempts_count(&s->attempts, now);
}

struct acme_attempt *acme_attempt_new(struct acme_state *s, const char *url, const struct acme_plan *plan, int64_t now)
{
    struct acme_attempt *a = calloc(1, sizeof(*a));
    if (!a || (!s->account_key[0] && !acme_key_generate(s->account_key))) {
        free(a);
        return NULL;
    }
    a->state = s;
    a->target = (struct acme_target){url, a->hosts, plan->names_count};
    for (uint32_t i = 0; i < plan->names_count; i++) {
        a->names[i] = &s->names[plan->names[i]];
        a->hosts[i] = a->names[i]->host;
    }
    a->is_trial = plan->is_trial;
    a->now = now;
    count_attempt(s, now);
    a->step.save = true;
    fetch(a, DIRECTORY, url);
    return a;
}

const struct acme_step *acme_attempt_step(const struct acme_attempt *a)
{
    return &a->step;
}

bool acme_attempt_has_certificate(const struct acme_attempt *a)
{
    return a->has_certificate;
}

void acme_attempt_free(struct acme_attempt *a)
{
    if (!a)
        return;
    json_decref(a->directory);
    json_decref(a->authorizations);
    buf_fini(&a->payload);
    buf_fini(&a->signed_payload);
    free(a);
}
