/*
 * call_program.c: see remote_call_internal.h. Two things cannot be said with a SPAWN_REQUEST of erpc:execute_call/4
 * alone, so erl_eval runs a few expressions around that call (08 §4.1 D):
 *
 *   catch group_leader(whereis(user), self()),      for a node whose user process is not known
 *   try apply(erpc, execute_call, Q)
 *   catch exit:{T, return, V} -> P ! {T, V};        for a call whose linked processes have to outlive it:
 *         exit:{T, throw, V} -> P ! {T, V}          the worker sends its result and ends normally
 *   end
 *
 * The expressions are in Erlang's abstract format, written as words in the order of the external term format: {N begins
 * a tuple of N elements, [N a list of N elements, ] ends a list or is an empty one, 0 is a line number, and any other
 * word is an atom.
 */
#include "remote_call_internal.h"

#define ATOM(name) "{3 atom 0 " #name " "
#define VAR(name) "{3 var 0 " #name " "
#define CALL(function, arguments) "{4 call 0 " ATOM(function) arguments "] "
#define TUPLE(elements) "{3 tuple 0 " elements "] "

#define SET_LEADER "{3 catch 0 " CALL(group_leader, "[2 " CALL(whereis, "[1 " ATOM(user)) CALL(self, ""))
#define EXECUTE CALL(apply, "[3 " ATOM(erpc) ATOM(execute_call) VAR(Q))
#define REPORT(class) TUPLE("[3 " ATOM(exit) TUPLE("[3 " VAR(T) ATOM(class) VAR(V)) VAR(_))
#define SEND_ON(class) "{5 clause 0 [1 " REPORT(class) "] ] [1 {5 op 0 ! " VAR(P) TUPLE("[2 " VAR(T) VAR(V)) "] "
#define EXECUTE_AND_SEND "{6 try 0 [1 " EXECUTE "] ] [2 " SEND_ON(return ) SEND_ON(throw) "] ] "

/* Each word ends with a blank. */
static void put_words(struct buf *b, const char *words)
{
    for (const char *end; (end = strchr(words, ' ')) != NULL; words = end + 1) {
        if (words[0] == '{')
            term_put_tuple(b, (uint32_t)(words[1] - '0'));
        else if (words[0] == '[')
            term_put_list(b, (uint32_t)(words[1] - '0'));
        else if (words[0] == ']')
            term_put_nil(b);
        else if (words[0] == '0')
            term_put_int(b, 0);
        else
            term_put_atom_slice(b, slice_make(words, (size_t)(end - words)));
    }
}

/* erl_eval:exprs/3 is used because exprs/2 has the linter look at the expressions first. */
void call_program_begin(struct buf *b, struct slice pid, bool sends_result)
{
    put_words(b, "[3 [2 " SET_LEADER);
    put_words(b, sends_result ? EXECUTE_AND_SEND : EXECUTE);
    put_words(b, "] [2 {2 P ");
    term_put_raw(b, pid);
    put_words(b, "{2 Q [4 ");
}

void call_program_end(struct buf *b)
{
    put_words(b, "] none ] ");
}
