// What the service has to say about its results before a client gets them: the JSON of its own structs, result_encoder, and
// the Response that an after hook returns. By each way in which calls are made.
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Run, config, eventually } = require("../harness");
const { Conn } = require("../client");

// As an application has it: a struct that hides a field from its JSON, one that derives no encoder, and functions that return them.
const CODE = `
defprotocol Jason.Encoder do
  def encode(value)
end
defmodule Jason do
  def encode!(value), do: IO.iodata_to_binary(Jason.Encoder.encode(value))
end
defmodule Shop.User do
  defstruct [:id, :password_hash]
end
defmodule Shop.Plain do
  defstruct [:secret]
end
defimpl Jason.Encoder, for: List do
  def encode(list), do: ["[", list |> Enum.map(&Jason.Encoder.encode/1) |> Enum.intersperse(","), "]"]
end
defimpl Jason.Encoder, for: Shop.User do
  def encode(user), do: ~s({"id":#{user.id}})
end
defmodule Shop do
  alias PhoenixGenApi.Structs.Response
  def user(id), do: {:ok, %Shop.User{id: id, password_hash: "hunter2"}}
  def users, do: {:ok, %{users: Enum.map(1..3, &%Shop.User{id: &1, password_hash: "hunter2"}), at: ~D[2024-01-02]}}
  def plain, do: {:ok, %Shop.Plain{secret: "hunter2"}}
  def fail, do: {:error, %Shop.Plain{secret: "hunter2"}}
  def deep(n), do: Enum.reduce(1..n, nil, fn _, inner -> [inner] end)
  def ok_deep(n), do: {:ok, deep(n)}
  def long(bytes), do: 256 ** bytes - 1
  def feed(%{stream_pid: pid}) do
    spawn(fn ->
      for id <- 1..5, do: send(pid, {:result, if(rem(id, 2) == 1, do: %Shop.User{id: id, password_hash: "hunter2"}, else: id)})
      send(pid, {:last_result, %Shop.User{id: 6, password_hash: "hunter2"}})
    end)
    {:ok, %Shop.User{id: 0, password_hash: "hunter2"}}
  end
  def public(user, keys), do: Map.take(user, keys)
  def strip(_request, _config, response), do: %Response{response | result: "stripped"}
end
import TestService.Supporter, only: [fun: 4]
TestService.Supporter.extra([
  fun("s_user", :plain, [{"id", :num}], mfa: {Shop, :user, []}),
  fun("s_later", :plain, [{"id", :num}], mfa: {Shop, :user, []}, response_type: :async),
  fun("s_users", :plain, [], mfa: {Shop, :users, []}),
  fun("s_plain", :plain, [], mfa: {Shop, :plain, []}),
  fun("s_fail", :plain, [], mfa: {Shop, :fail, []}),
  fun("s_deep", :plain, [{"n", :num}], mfa: {Shop, :deep, []}),
  fun("s_ok_deep", :plain, [{"n", :num}], mfa: {Shop, :ok_deep, []}),
  fun("s_long", :plain, [{"n", :num}], mfa: {Shop, :long, []}),
  fun("s_feed", :plain, [], mfa: {Shop, :feed, []}, response_type: :stream, request_info: true),
  fun("s_encoded", :plain, [{"id", :num}], mfa: {Shop, :user, []}) |> Map.put(:result_encoder, {Shop, :public, [[:id]]}),
  fun("s_hooked", :plain, [{"id", :num}], mfa: {Shop, :user, []}, after_execute: {Shop, :strip}),
  fun("s_unknown", :plain, [], mfa: {Shop, :plain, []}) |> Map.put(:redact_with, {Shop, :public})
])
TestService.Supporter.set_version("shop")`;

for (const way of ["erpc", "batch", "rex", "spawn"])
  describe(`results, calls by ${way}`, () => {
    let run, gateway, conn;

    before(async () => {
      run = await Run.start();
      const svc = await run.beam("svc");
      await svc.run(CODE);
      gateway = await run.gateway(config().replace("node:\n", `node:\n  call_way: ${way}\n`) + "requests:\n  max_result_bytes: 40001000\n");
      conn = await (await Conn.open(gateway)).join();
      await eventually(async () => (await call("s_user", { id: 1 })).success);
    });
    after(() => run?.stop());

    let n = 0;
    async function call(request_type, args = {}, frames = 1) {
      const request_id = `shop-${++n}`;
      conn.send(["1", String(n), "api:lobby", "api", { service: "user_service", request_type, request_id, args }]);
      const got = [];
      while (got.length < frames) {
        const frame = await conn.recvJson(5000, `${request_type}, frame ${got.length + 1}`);
        if (frame[3] === "api") got.push(frame[4]);
      }
      if (frames === 1) await conn.recvJson(5000, "reply");
      return frames === 1 ? got[0] : got;
    }

    it("structs have the JSON that their application gives them (E-231)", async () => {
      assert.deepEqual((await call("s_user", { id: 7 })).result, { id: 7 });
      assert.deepEqual((await call("s_users")).result, { at: "2024-01-02", users: [{ id: 1 }, { id: 2 }, { id: 3 }] });
      assert.deepEqual((await call("s_later", { id: 8 }, 2)).at(-1).result, { id: 8 });
    });

    it("pieces of a stream keep their order while structs are encoded (E-231, E-154)", async () => {
      const frames = await call("s_feed", {}, 8);
      assert.deepEqual(frames[1].result.result, { id: 0 });
      assert.deepEqual(frames.slice(2).map((f) => f.result), [{ id: 1 }, 2, { id: 3 }, 4, { id: 5 }, { id: 6 }]);
      assert.equal(frames.at(-1).has_more, false);
    });

    it("a struct without JSON is an error, and nothing of it is told (E-231, E-010)", async () => {
      const request_id = `shop-${n + 1}`;
      assert.equal((await call("s_plain")).error, "Internal Server Error");
      const line = await eventually(() => gateway.lines.find((l) => l.includes(request_id) && l.includes("Shop.Plain")));
      assert.match(line, /Jason\.Encoder/);
      assert.equal((await call("s_fail")).error, "Internal Server Error");
      await eventually(() => gateway.lines.some((l) => l.includes("%Shop.Plain{secret: _}")));
      assert.ok(!gateway.lines.some((l) => l.includes("hunter2")));
    });

    it("result_encoder makes the result, an after hook may change the answer (E-0441, E-044)", async () => {
      assert.deepEqual((await call("s_encoded", { id: 9 })).result, { id: 9 });
      assert.equal((await call("s_hooked", { id: 9 })).result, "stripped");
    });

    it("results of many megabytes arrive whole, or are an error (E-010)", async () => {
      for (const bytes of [8388400, 9000000, 40000000]) assert.equal((await call("big", { n: bytes })).result.length, bytes);
      const request_id = `shop-${n + 1}`;
      assert.equal((await call("big", { n: 41000000 })).error, "Result too large");
      const line = await eventually(() => gateway.lines.find((l) => l.includes(request_id)));
      assert.match(line, /requests\.max_result_bytes/);
      assert.equal((await call("s_user", { id: 1 })).success, true);
    });

    it("results nest 255 deep, and integers have 2048 bytes (E-2342, E-224)", async () => {
      const depth = (value) => (Array.isArray(value) ? 1 + depth(value[0]) : 0);
      for (const [name, most] of [["s_deep", 255], ["s_ok_deep", 254]]) {
        assert.equal(depth((await call(name, { n: most })).result), most);
        assert.equal((await call(name, { n: most + 1 })).error, "Result too large");
      }
      assert.equal((await call("s_long", { n: 2048 })).success, true);
      assert.equal((await call("s_long", { n: 2049 })).error, "Internal Server Error");
    });

    it("a field that names a function and is not known refuses the config (F-020)", async () => {
      assert.equal((await call("s_unknown")).error, "unsupported function: s_unknown version latest");
    });
  });
