/* embed.h: puts a file into the program. The assembler includes it, so no generator is needed. */
#ifndef BEAMGATE_SYSTEM_EMBED_H
#define BEAMGATE_SYSTEM_EMBED_H

/* Defines the C string `name` with the file's text. The path is relative to the directory that make runs in. */
#ifdef __APPLE__
#define EMBED(name, file)                                                                                              \
    __asm__(".pushsection __TEXT,__const\n.global _" name "\n_" name ":\n.incbin \"" file "\"\n.byte "                 \
                                                                                          "0\n.popsection\n")
#else
#define EMBED(name, file)                                                                                              \
    __asm__(".pushsection .rodata\n.global " name "\n" name ":\n.incbin \"" file "\"\n.byte 0\n.popsection\n")
#endif

#endif
