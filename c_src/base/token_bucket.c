/*
 * token_bucket.c: see token_bucket.h. Integers only, and no division on the way of a token.
 */
#include "base/token_bucket.h"

#define TICKS_PER_S UINT64_C(16000000000)

struct token_rate token_rate_make(uint32_t per_s, uint64_t burst)
{
    uint64_t cost = TICKS_PER_S / (per_s ? per_s : 1);
    return (struct token_rate){cost, burst > UINT64_MAX / 4 / cost ? UINT64_MAX / 4 : burst * cost};
}

bool token_bucket_try(struct token_bucket *b, const struct token_rate *r, uint64_t now_us)
{
    uint64_t used = token_bucket_used(b, now_us);
    if (used + r->cost > r->burst)
        return false;
    b->full_at = now_us * TOKEN_TICKS_PER_US + used + r->cost;
    return true;
}

uint64_t token_bucket_debt_us(const struct token_bucket *b, const struct token_rate *r, uint64_t now_us)
{
    return token_debt_us(r, token_bucket_used(b, now_us));
}

bool token_bucket_is_full(const struct token_bucket *b, uint64_t now_us)
{
    return token_bucket_used(b, now_us) == 0;
}

void token_bucket_give_back(struct token_bucket *b, const struct token_rate *r)
{
    b->full_at = b->full_at > r->cost ? b->full_at - r->cost : 0;
}
