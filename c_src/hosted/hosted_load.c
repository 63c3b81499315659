/*
 * hosted_load.c: loads the gateway's module into a node and starts a collector there. The node compiles the source
 * itself, so that it fits every release of OTP. The module's name has a hash of the source, so that the modules of
 * different gateways live side by side, and code:atomic_load/1 never ends a process.
 */
#include "hosted_internal.h"

__asm__(".pushsection .rodata\n"
        ".global hosted_source\n"
        "hosted_source:\n.incbin \"erl_src/node/beamgate_host.erl\"\n.byte 0\n"
        ".popsection\n");
extern const char hosted_source[];

enum { BATCH_OVERHEAD = 8 * 1024 * 1024 };

/* The preprocessor reads only files, so Read expands the macros, none of which has arguments. A node without Phoenix
 * gets no code. */
static const char SCRIPT[] =
    "Expand = fun Go([{'?', _}, {_, _, Name} | Rest], Macros) -> maps:get(Name, Macros) ++ Go(Rest, Macros);"
    "             Go([Token | Rest], Macros) -> [Token | Go(Rest, Macros)];"
    "             Go([], _) -> [] end,"
    "Read = fun Go([], _) -> [];"
    "           Go(Tokens, Macros) ->"
    "  {Form, [Dot | Rest]} = lists:splitwith(fun(Token) -> element(1, Token) =/= dot end, Tokens),"
    "  case Form of"
    "    [{'-', _}, {atom, _, define}, _, {_, _, Name}, {',', _} | Body] ->"
    "      Go(Rest, Macros#{Name => Expand(lists:droplast(Body), Macros)});"
    "    _ -> {ok, Parsed} = erl_parse:parse_form(Expand(Form, Macros) ++ [Dot]), [Parsed | Go(Rest, Macros)]"
    "  end end,"
    "Text = lists:flatten(io_lib:format(\"beamgate_host_~8.16.0b\", "
    "[binary:decode_unsigned(binary:part(erlang:md5(Source), 0, 4))])),"
    "Module = list_to_atom(Text),"
    "Load = fun() ->"
    "  {ok, Tokens, _} = erl_scan:string(unicode:characters_to_list(Source)),"
    "  [{attribute, Line, module, _} | Forms] ="
    "    Read(Tokens, #{'MODULE' => [{atom, 1, Module}], 'MODULE_STRING' => [{string, 1, Text}]}),"
    "  Head = [{attribute, 1, file, {\"beamgate_host.erl\", 1}}, {attribute, Line, module, Module}],"
    "  {ok, Module, Code} = compile:forms(Head ++ Forms, [return_errors]),"
    "  case code:atomic_load([{Module, Text, Code}]) of ok -> ok; {error, [{_, not_purged}]} -> ok end "
    "end,"
    "Gateway ! try code:ensure_loaded('Elixir.Phoenix.Endpoint') of"
    "  {error, _} -> {beamgate_failed, no_phoenix};"
    "  _ -> try erlang:module_loaded(Module) orelse Load(),"
    "           {beamgate_started, Module, Module:start(Gateway, #{max_frame_bytes => MaxFrame})}"
    "       catch _:Why -> {beamgate_failed, Why} end "
    "catch _:Reason -> {beamgate_failed, Reason} end.";

static void put_bindings(const struct remote_script *s, struct buf *out)
{
    const struct app_node *n = container_of(s, const struct app_node, script);
    const struct hosted_options *o = &n->app->h->o;
    uint8_t room[PROCESS_PID_MAX];
    term_put_list(out, 3);
    prop_key(out, "Gateway");
    term_put_raw(out, process_pid(o->processes, n->pid, room));
    prop_uint(out, "MaxFrame",
              o->max_packet_bytes > 2 * BATCH_OVERHEAD ? o->max_packet_bytes - BATCH_OVERHEAD
                                                       : o->max_packet_bytes / 2);
    prop_key(out, "Source");
    term_put_binary(out, slice_str(hosted_source));
    term_put_nil(out);
}

static void on_failed(const struct dist_link *l, const char *why, struct slice value)
{
    (void)value;
    log_limited(LOG_WARNING, "hosted", "cannot load the module into a node", "node=%s reason=\"%s\"",
                log_text(dist_link_node(l)), why);
}

void load_begin(struct app_node *n, const struct dist_link *l)
{
    const struct hosted_options *o = &n->app->h->o;
    n->script = (struct remote_script){o->cluster, o->calls, SCRIPT, put_bindings, on_failed};
    remote_script_start(&n->script, l);
}
