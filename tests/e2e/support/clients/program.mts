// Calls ledger.exs through openapi-typescript and openapi-fetch, and prints what generators.test.js expects.
import createClient from "openapi-fetch";
import type { paths } from "./api.js";

declare const process: { argv: string[] };
const api = createClient<paths>({ baseUrl: process.argv[2] });

const { data: nobody } = await api.POST("/api/ledger/profile", { body: { nick: null } });
console.log("nil", ...[nobody?.nick, nobody?.role, nobody?.boss].map((value) => (value === null ? "-" : value)));
const { data: ann } = await api.POST("/api/ledger/profile", { body: { nick: "ann" } });
console.log("values", ann?.nick, ann?.role, ann?.boss?.id, ann?.tags?.[0]);

const row = (await api.POST("/api/ledger/rows", { body: {} })).data?.[0];
console.log("records", row?.id, row?.title ?? "-", row?.rows[0].title);

const { data: payments = [] } = await api.POST("/api/ledger/payments", { body: {} });
const paid = payments.filter((each) => each !== null);
console.log("union", ...paid.map((each) => (each.kind === "card" ? `card ${each.last4}` : each.cents.toFixed())));

const { data: usage } = await api.POST("/api/ledger/usage", { body: { bytes: 3e9, at: "2026-03-01T10:00:00Z" } });
console.log("numbers", usage?.bytes, usage?.share);
console.log("dates", usage?.day, new Date(usage?.at ?? "").getUTCHours());
console.log("scalars", usage?.state, usage?.code);

const { error: soldOut } = await api.POST("/api/ledger/order", { body: { count: 1 } });
const { error: tooMany } = await api.POST("/api/ledger/order", { body: { count: 9 } });
console.log("declared", soldOut?.code, tooMany?.code, tooMany?.code === "too_many" && tooMany.details?.max.toFixed());
const { error: invalid } = await api.POST("/api/ledger/save", { body: {} });
const messages = invalid?.code === "invalid_argument" ? invalid.details?.email : undefined;
console.log("fields", Array.isArray(messages) && messages[0]);
