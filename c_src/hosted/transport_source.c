/*
 * transport_source.c: the text of transport.erl, for nodes to compile. The assembler includes it, as console_assets.c
 * does.
 */
__asm__(".pushsection .rodata\n"
        ".global transport_erl_start\n.global transport_erl_end\ntransport_erl_start:\n.incbin "
        "\"erl_src/transport.erl\"\n"
        "transport_erl_end:\n.byte 0\n"
        ".popsection\n");
