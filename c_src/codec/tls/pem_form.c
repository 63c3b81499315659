/* pem_form.c: see pem_form.h. */
#define _GNU_SOURCE /* memmem */
#include "pem_form.h"

#include <openssl/pkcs12.h>
#include <openssl/x509.h>

#include "base/text.h"

static bool has(struct slice text, const char *part)
{
    return text.len && memmem(text.ptr, text.len, part, strlen(part));
}

static bool is_pkcs12(struct slice text)
{
    const unsigned char *at = (const unsigned char *)text.ptr;
    PKCS12 *bundle = d2i_PKCS12(NULL, &at, (long)text.len);
    bool is_one = bundle != NULL;
    PKCS12_free(bundle);
    return is_one;
}

static bool is_pkcs7(struct slice text)
{
    const unsigned char *at = (const unsigned char *)text.ptr;
    PKCS7 *bundle = d2i_PKCS7(NULL, &at, (long)text.len);
    bool is_one = bundle != NULL;
    PKCS7_free(bundle);
    return is_one;
}

/* The tag of a sequence, and the first byte of its length. */
static bool is_der(struct slice text)
{
    enum { SEQUENCE = 0x30 };
    return text.len > 2 && text.ptr[0] == SEQUENCE && (text.ptr[1] & 0x80 || memchr(text.ptr, '\x02', 3));
}

static const char *binary_problem(struct slice text, enum pem_wanted wanted)
{
    if (is_pkcs12(text))
        return "it is PKCS#12; convert it by `openssl pkcs12 -nodes -in FILE`";
    if (is_pkcs7(text))
        return "it is PKCS#7; convert it by `openssl pkcs7 -inform DER -print_certs -in FILE`";
    if (is_der(text) && wanted == PEM_KEY)
        return "it is DER; convert it by `openssl pkey -inform DER -in FILE`";
    if (is_der(text))
        return "it is DER; convert it by `openssl x509 -inform DER -in FILE`";
    return text.len ? "it is not PEM, which has a line that begins with -----BEGIN; if it has one, save it as UTF-8"
                    : "it is empty";
}

static const char *certificate_problem(struct slice text)
{
    if (has(text, "CERTIFICATE-----"))
        return NULL;
    if (has(text, "CERTIFICATE REQUEST-----"))
        return "it is a signing request; give the certificate that the authority has issued for it";
    if (has(text, "PKCS7-----"))
        return "it is PKCS#7; convert it by `openssl pkcs7 -print_certs -in FILE`";
    return has(text, "PRIVATE KEY-----") ? "it has a key but no certificate; the two files may be swapped" : NULL;
}

static const char *key_problem(struct slice text)
{
    if (has(text, "ENCRYPTED"))
        return "it has a passphrase; remove that by `openssl pkey -in FILE`";
    if (has(text, "PRIVATE KEY-----"))
        return NULL;
    if (has(text, "CERTIFICATE REQUEST-----"))
        return "it is a signing request; give the private key with which it was made";
    if (has(text, "CERTIFICATE-----"))
        return "it has a certificate but no key; give the file with the private key";
    return has(text, "PUBLIC KEY-----") ? "it is a public key; give the private one" : NULL;
}

/* Each block has four rows of dashes. */
static bool is_cut(struct slice text)
{
    size_t rows = 0;
    while (text.len) {
        if (slice_take(&text, SLICE_LIT("-----")))
            rows++;
        else
            text = slice_drop(text, 1);
    }
    return rows % 4 != 0;
}

const char *pem_form_problem(struct slice text, enum pem_wanted wanted)
{
    if (!has(text, "-----BEGIN "))
        return binary_problem(text, wanted);
    if (has(text, "----- M")) /* The base64 of each certificate and key begins so. */
        return "it has blanks in place of line ends; put a shell variable in double quotes when you write it";
    if (has(text, "----------BEGIN "))
        return "two files were joined without a line end; begin each -----BEGIN on a new line";
    if (has(text, " -----BEGIN ") || has(text, "\t-----BEGIN "))
        return "its lines are indented; remove the blanks before each";
    if (has(text, "-----\\n"))
        return "it has \\n in place of line ends; write real ones";
    if (is_cut(text))
        return "it is cut short, so an -----END line is missing; copy it again";
    return wanted == PEM_KEY ? key_problem(text) : certificate_problem(text);
}

const char *pem_form_unread(struct slice text, size_t certificates_read)
{
    size_t certificates = 0;
    for (struct slice rest = text; rest.len > 0; rest = slice_drop(rest, 1))
        certificates += slice_begins(rest, SLICE_LIT("BEGIN CERTIFICATE-----"));
    if (memchr(text.ptr, '\0', text.len))
        return "a part of it is UTF-16 or binary; save all of it as PEM in UTF-8";
    if (certificates <= certificates_read)
        return NULL;
    const char *problem = pem_form_problem(text, PEM_CERTIFICATE);
    return problem ? problem : "begin each -----BEGIN at the start of a line";
}
