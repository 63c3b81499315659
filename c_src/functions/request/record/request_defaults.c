/*
 * request_defaults.c: the default values of the options in request_options.def, for a request pipeline that is created
 * without a configuration file.
 */
#include "functions/request/request.h"
#include "functions/routes/node_selector.h"

enum { MiB = 1024 * 1024 };

#define ROWS(type) static const struct type defaults = {
#define END_ROWS(type)                                                                                                 \
    }                                                                                                                  \
    ;
#define ROW(kind, type, ...) DEFAULT_##kind(__VA_ARGS__, )
#define DEFAULT_NUMBER(name, min, max, value, ...) .name = (value),
#define DEFAULT_SWITCH(name, value, ...) .name = (value),
#define DEFAULT_TEXT(name, max, value, ...) .name = (value),
#define DEFAULT_TEXTS(...)
#define DEFAULT_WORD(...)
#include "functions/request/request_options.def"

void gateway_options_default(struct gateway_options *o)
{
    *o = (struct gateway_options){.set = defaults, .json = json_limits_default};
}
