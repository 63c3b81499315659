/* test_jwt.c: tokens signed by OpenSSL (tests/data/tokens/gen_jwt.js), and the known ways to get around a verifier. */
#include "unit.h"

#include <openssl/hmac.h>
#include <stdio.h>

#include "auth/jwt.h"
#include "codec/text/base64.h"

#define DIR "tests/data/tokens/"
#define AT_MS 1700000060000ull

static const char *const audiences[] = {"gw"};
static const struct jwt_rules rules = {.issuer = "iss", .audiences = audiences, .audiences_count = 1, .leeway_s = 5};

static struct slice file_text(const char *name)
{
    static char text[16384];
    char path[128];
    snprintf(path, sizeof(path), DIR "%s", name);
    FILE *f = fopen(path, "r");
    assert_non_null(f);
    size_t n = fread(text, 1, sizeof(text), f);
    fclose(f);
    return slice_make(text, n);
}

static enum token_verdict verify(const char *alg, const char *file, const struct jwt_rules *with, const char *token,
                                 char *user, size_t size)
{
    struct err e = {0};
    struct buf scratch, id;
    struct token_content content = {0};
    struct slice at;
    struct jwt_keys *k = strcmp(alg, "jwks") == 0 ? jwt_keys_parse(file_text(file), NULL, &e)
                                                   : jwt_keys_new(alg, file_text(file), &e);
    if (!k)
        fail_msg("%s: %s", alg, e.text);
    buf_init(&scratch, 0);
    buf_init(&id, 0);
    enum token_verdict v = jwt_verify(k, with, slice_str(token), AT_MS, &scratch, &content);
    bool found = v == TOKEN_OK && token_find(content.data, "sub", &at) && token_put_id(at, &id) == BG_OK;
    slice_cstr(found ? buf_slice(&id) : SLICE_LIT("-"), user, size);
    buf_fini(&scratch);
    buf_fini(&id);
    jwt_keys_free(k);
    return v;
}

static void tokens_of_openssl_are_judged_as_the_generator_says(void **state)
{
    (void)state;
    static const char *const names[] = {"ok",  "malformed", "signature", "content",  "expired", "no memory",
                                        "key", "early",     "issuer",    "audience", "claim",   "deep"};
    char want[16], alg[16], file[32], user[64], token[TOKEN_MAX], got[64];
    unsigned rows = 0;
    FILE *f = fopen(DIR "jwt.txt", "r");
    assert_non_null(f);
    while (fscanf(f, "%15s %15s %31s %63s %8191s", want, alg, file, user, token) == 5) {
        enum token_verdict v = verify(alg, file, &rules, token, got, sizeof(got));
        rows++;
        if (v >= ARRAY_SIZE(names) || strcmp(names[v], want) != 0 || strcmp(got, user) != 0)
            fail_msg("line %u: got %s, user %s; want %s, %s", rows, token_verdict_text(v), got, want, user);
    }
    fclose(f);
    assert_int_equal(rows, 93);
}

static void an_age_may_stand_for_the_expiry(void **state)
{
    (void)state;
    char token[TOKEN_MAX], user[64];
    struct jwt_rules with = {.max_age_s = 1};
    FILE *f = fopen(DIR "jwt.txt", "r");
    assert_non_null(f);
    assert_int_equal(fscanf(f, "%*s %*s %*s %*s %8191s", token), 1); /* issued at AT_MS */
    fclose(f);
    assert_int_equal(verify("HS256", "secret.txt", &with, token, user, sizeof(user)), TOKEN_OK);
}

static void put_base64url(struct slice bytes, struct buf *out)
{
    struct buf text = {0};
    base64_encode(bytes, &text);
    for (size_t i = 0; i < text.len && text.data[i] != '='; i++)
        buf_putc(out, text.data[i] == '+' ? '-' : text.data[i] == '/' ? '_' : text.data[i]);
    buf_fini(&text);
}

/* Signs the claims, and verifies them at that time. */
static enum token_verdict verify_claims(const char *claims, const struct jwt_rules *with, uint64_t now_ms)
{
    static const char secret[] = "0123456789abcdef0123456789abcdef";
    struct buf token = {0}, scratch = {0};
    struct token_content content = {0};
    struct err e = {0};
    uint8_t mac[32];
    buf_puts(&token, "eyJhbGciOiJIUzI1NiJ9."); /* {"alg":"HS256"} */
    put_base64url(slice_str(claims), &token);
    assert_non_null(HMAC(EVP_sha256(), secret, sizeof(secret) - 1, token.data, token.len, mac, NULL));
    buf_putc(&token, '.');
    put_base64url(slice_make(mac, sizeof(mac)), &token);
    struct jwt_keys *keys = jwt_keys_new("HS256", slice_str(secret), &e);
    enum token_verdict v = jwt_verify(keys, with, buf_slice(&token), now_ms, &scratch, &content);
    jwt_keys_free(keys);
    buf_fini(&token);
    buf_fini(&scratch);
    return v;
}

static void a_token_holds_from_its_first_to_its_last_millisecond(void **state)
{
    static const struct {
        const char *claims;
        uint32_t max_age_s, leeway_s;
        uint64_t first_ms, last_ms;
    } rows[] = {
        {"{\"nbf\":100,\"exp\":200}", 0, 0, 100000, 199999},
        {"{\"nbf\":100,\"exp\":200}", 0, 5, 95000, 204999},
        {"{\"nbf\":100,\"iat\":100}", 60, 0, 100000, 159999},
        {"{\"nbf\":100,\"iat\":100,\"exp\":200}", 60, 5, 95000, 164999},
        {"{\"nbf\":100,\"iat\":100,\"exp\":130}", 60, 0, 100000, 129999},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const struct jwt_rules with = {.max_age_s = rows[i].max_age_s, .leeway_s = rows[i].leeway_s};
        assert_int_equal(verify_claims(rows[i].claims, &with, rows[i].first_ms - 1), TOKEN_NOT_YET);
        assert_int_equal(verify_claims(rows[i].claims, &with, rows[i].first_ms), TOKEN_OK);
        assert_int_equal(verify_claims(rows[i].claims, &with, rows[i].last_ms), TOKEN_OK);
        assert_int_equal(verify_claims(rows[i].claims, &with, rows[i].last_ms + 1), TOKEN_EXPIRED);
    }
}

static void a_key_of_another_kind_is_refused(void **state)
{
    (void)state;
    static const char *const wrong[][2] = {{"RS256", "ec.pem"}, {"ES256", "rsa.pem"},     {"EdDSA", "ec.pem"},
                                           {"PS256", "ed.pem"}, {"RS256", "secret.txt"}, {"ES256", "jwt.txt"}};
    struct err e;
    for (size_t i = 0; i < ARRAY_SIZE(wrong); i++)
        assert_null(jwt_keys_new(wrong[i][0], file_text(wrong[i][1]), &e));
    assert_null(jwt_keys_new("HS256", SLICE_LIT("too short"), &e));
    assert_string_equal(e.text, "the secret has 9 bytes; HS256 wants 32 to 4096");
    assert_false(jwt_algorithm_known("none"));
    assert_false(jwt_algorithm_known(""));
}

static void a_set_passes_over_what_it_cannot_use(void **state)
{
    (void)state;
    static const struct {
        const char *alg;
        uint32_t count;
    } kept[] = {{NULL, 6}, {"ES384", 1}, {"RS256", 1}, {"PS256", 1}, {"ES256", 1}, {"EdDSA", 1}, {"HS256", 2}, {"HS512", 1}};
    struct err e = {0};
    for (size_t i = 0; i < ARRAY_SIZE(kept); i++) {
        struct jwt_keys *keys = jwt_keys_parse(file_text("jwks.json"), kept[i].alg, &e);
        assert_non_null(keys);
        assert_int_equal(jwt_keys_count(keys), kept[i].count);
        jwt_keys_free(keys);
    }
}

#define OCT "{\"kty\":\"oct\",\"alg\":\"HS256\",\"k\":\"MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY\""

static void what_is_no_set_or_an_ambiguous_one_is_refused(void **state)
{
    (void)state;
    static const char *const bad[][2] = {
        {"", "is no JSON Web Key Set of at most 262144 bytes"},
        {"[]", "is no JSON Web Key Set of at most 262144 bytes"},
        {"{\"keys\":{}}", "is no JSON Web Key Set of at most 262144 bytes"},
        {"{\"keys\":[],\"keys\":[]}", "is not JSON at line 1, column 17 (a name is given twice)"},
        {"{\"keys\":[" OCT "}]} x", "is not JSON at line 1, column 90 (a comment? a stray comma?)"},
        {"{\"keys\":[\n" OCT "},\n]}", "is not JSON at line 3, column 1 (a comment? a stray comma?)"},
        {"{\"keys\":[" OCT ",\"use\":\"enc\"}]}",
         "none of its keys can be used; the first: its use or key_ops is not for verifying signatures"},
        {"{\"keys\":[]}", "none of its keys can be used"},
        {"{\"keys\":[" OCT ",\"kid\":\"a\"}," OCT ",\"kid\":\"a\",\"x\":1}]}", "two of its keys have the same kid"},
    };
    struct err e;
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        assert_null(jwt_keys_parse(slice_str(bad[i][0]), NULL, &e));
        assert_string_equal(e.text, bad[i][1]);
    }
    struct jwt_keys *keys = jwt_keys_parse(slice_str("{\"keys\":[" OCT "}," OCT "}," OCT ",\"x\":1}]}"), NULL, &e);
    assert_non_null(keys); /* without a kid only ambiguous for tokens that name none */
    assert_int_equal(jwt_keys_count(keys), 2);
    jwt_keys_free(keys);
}

static void metadata_must_repeat_the_issuer_and_name_keys_by_https(void **state)
{
    (void)state;
    static const char *const bad[][2] = {
        {"", "it is no JSON object with issuer and jwks_uri"},
        {"<html>", "it is no JSON object with issuer and jwks_uri"},
        {"{\"issuer\":\"https://a\",\"jwks_uri\":1}", "it is no JSON object with issuer and jwks_uri"},
        {"{\"issuer\":\"https://a\\u0000b\",\"jwks_uri\":\"https://k\"}", "it is no JSON object with issuer and jwks_uri"},
        {"{\"issuer\":\"https://a/\",\"jwks_uri\":\"https://k\"}", "it names another issuer: https://a/"},
        {"{\"issuer\":\"https://a\",\"jwks_uri\":\"http://k\"}", "its jwks_uri is no https:// URL"},
    };
    struct err e;
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        assert_null(jwt_discovered_keys_url(slice_str(bad[i][0]), "https://a", &e));
        assert_string_equal(e.text, bad[i][1]);
    }
    char *url = jwt_discovered_keys_url(SLICE_LIT("{\"issuer\":\"https://a\",\"jwks_uri\":\"https://k\"}"), "https://a", &e);
    assert_non_null(url);
    assert_string_equal(url, "https://k");
    free(url);
}

static void a_set_is_bounded(void **state)
{
    (void)state;
    struct buf text;
    struct err e;
    buf_init(&text, 0);
    buf_puts(&text, "{\"keys\":[" OCT "}");
    for (int i = 0; i < JWKS_KEYS_MAX; i++)
        buf_puts(&text, "," OCT "}");
    buf_puts(&text, "]}");
    assert_null(jwt_keys_parse(buf_slice(&text), NULL, &e));
    assert_string_equal(e.text, "holds 101 keys; allowed are 100");
    while (text.len <= JWKS_BYTES_MAX)
        buf_putc(&text, ' ');
    assert_null(jwt_keys_parse(buf_slice(&text), NULL, &e));
    buf_fini(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tokens_of_openssl_are_judged_as_the_generator_says),
        cmocka_unit_test(an_age_may_stand_for_the_expiry),
        cmocka_unit_test(a_token_holds_from_its_first_to_its_last_millisecond),
        cmocka_unit_test(a_key_of_another_kind_is_refused),
        cmocka_unit_test(a_set_passes_over_what_it_cannot_use),
        cmocka_unit_test(what_is_no_set_or_an_ambiguous_one_is_refused),
        cmocka_unit_test(metadata_must_repeat_the_issuer_and_name_keys_by_https),
        cmocka_unit_test(a_set_is_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
