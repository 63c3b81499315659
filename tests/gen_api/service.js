// Makes the service and the requests of rows such as those of table.js.
"use strict";

const payloadsOf = (row) =>
  row.payloads ??
  (row.send ?? [{}]).map((more, i) => ({ service: "table", request_type: row.name, request_id: `r${i + 1}`, ...more }));

// Returns Elixir that defines the supporter Table.configs/0 and the rows' functions, and starts the service.
function serviceSource(rows) {
  const functions = rows
    .filter((row) => row.does)
    .map((row) => `def ${row.name}(${row.params ?? ""}) do ${row.does} end`);
  const configs = rows.flatMap((row) =>
    [row.config ?? ""].flat().map((fields) => `config("${row.name}", :${row.name}, [${fields}])`),
  );
  return `defmodule Table do
    import Shop.Service
    import PhoenixGenApi.Structs.StreamHelper
    alias PhoenixGenApi.Structs.Response
    ${functions.join("\n")}
    def configs, do: {:ok, [${configs.join(",\n")}]}
  end
  Shop.Service.start()`;
}

module.exports = { payloadsOf, serviceSource };
