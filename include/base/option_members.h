/*
 * option_members.h: the struct member for each kind of row in config/options.def. A header makes structs from the table
 * by defining ROW, ROWS and END_ROWS as MEMBER, MEMBERS and END_MEMBERS while it includes the table.
 */
#ifndef BEAMGATE_OPTION_MEMBERS_H
#define BEAMGATE_OPTION_MEMBERS_H

#include "base/buf.h"

/* A loaded switch is ON or OFF, unless it has no default. */
enum toggle { TOGGLE_UNSET, TOGGLE_ON, TOGGLE_OFF };

static inline bool is_on(enum toggle t)
{
    return t == TOGGLE_ON;
}

#define MEMBERS(type) struct type {
#define END_MEMBERS(type)                                                                                              \
    }                                                                                                                  \
    ;
#define MEMBER(kind, type, ...) MEMBER_##kind(__VA_ARGS__, )
#define MEMBER_TEXT(name, ...) char *name;
#define MEMBER_NUMBER(name, ...) uint32_t name;
#define MEMBER_PORT(name, ...) uint16_t name;
#define MEMBER_SWITCH(name, ...) enum toggle name;
#define MEMBER_WORD(name, type, ...) enum type name;
#define MEMBER_TEXTS(name, ...)                                                                                        \
    char **name;                                                                                                       \
    uint32_t name##_count;
#define MEMBER_TERMS(name, ...) struct buf name;
#define MEMBER_PAIRS(name, ...) struct buf name;
#define MEMBER_SECTION(name, type, ...) struct type name;
#define MEMBER_SECTIONS(name, type, ...)                                                                               \
    struct type *name;                                                                                                 \
    uint32_t name##_count;

#endif
