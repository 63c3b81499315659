# Prints the reductions that it takes to compile each of the given files, which may use the project's modules.
Code.put_compiler_option(:ignore_module_conflict, true)

reductions = fn file ->
  {before, _} = :erlang.statistics(:exact_reductions)
  Code.compile_file(file)
  elem(:erlang.statistics(:exact_reductions), 0) - before
end

# The first file only loads the compiler.
[_ | counts] = Enum.map(System.argv(), reductions)
IO.puts("reductions: #{Enum.join(counts, " ")}")
