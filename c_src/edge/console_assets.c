/*
 * console_assets.c: the files of the console page as C strings in the program. The assembler includes them (paths are
 * relative to the directory that make runs in), so no generator and no generated file is needed.
 */
#define ASSET(name, file)                                                                                              \
    __asm__(".pushsection .rodata\n.global " name "\n" name ":\n.incbin \"" file "\"\n.byte 0\n.popsection\n")

ASSET("console_html", "c_src/edge/console.html");
ASSET("console_client", "c_src/edge/console_client.js");
ASSET("console_live", "c_src/edge/console_live.js");
ASSET("console_chart", "c_src/edge/console_chart.js");
ASSET("console_live_css", "c_src/edge/console_live.css");
