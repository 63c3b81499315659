/* embed.h: puts a file into the program. The assembler includes it, so no generator is needed. */
#ifndef BEAMGATE_SYSTEM_EMBED_H
#define BEAMGATE_SYSTEM_EMBED_H

#ifdef __APPLE__
#define EMBED_SECTION "__TEXT,__const"
#define EMBED_PREFIX "_"
#else
#define EMBED_SECTION ".rodata"
#define EMBED_PREFIX ""
#endif

/* Defines the C string `name` with the file's text. The path is relative to the directory that make runs in. */
#define EMBED(name, file)                                                                                              \
    __asm__(".pushsection " EMBED_SECTION "\n"                                                                         \
            ".global " EMBED_PREFIX name "\n" EMBED_PREFIX name ":\n"                                                  \
            ".incbin \"" file "\"\n"                                                                                   \
            ".byte 0\n"                                                                                                \
            ".popsection\n")

#endif
