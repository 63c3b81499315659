/* hex.c: see hex.h. */
#include "base/hex.h"

void hex_print(const uint8_t *bytes, size_t n, char *out)
{
    for (size_t i = 0; i < n; i++) {
        *out++ = hex_char(bytes[i] >> 4);
        *out++ = hex_char(bytes[i]);
    }
    *out = '\0';
}

bool hex_read(const char *text, uint8_t *bytes, size_t n)
{
    for (size_t i = 0; i < n; i++, text += 2) {
        int byte = hex_byte(text);
        /* Only digits in lower case are written back as they came. */
        if (byte < 0 || text[0] != hex_char(byte >> 4) || text[1] != hex_char(byte))
            return false;
        bytes[i] = (uint8_t)byte;
    }
    return true;
}
