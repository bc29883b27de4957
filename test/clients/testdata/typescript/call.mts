// Calls the service through the types of openapi-typescript. Usage: node call.mjs URL
import assert from "node:assert/strict";
import createClient from "openapi-fetch";
import type { components, paths } from "./api.js";
import { connect } from "./troupe.mjs";

type Schemas = components["schemas"];

const baseUrl = process.argv[2] ?? "";
const api = createClient<paths>({ baseUrl, headers: { Authorization: "Bearer token-of-ann" } });

const path = { tenant: "a/b", id: "typescript" };
const message: Schemas["Message"] = {
  id: "6ba7b810-9dad-11d1-80b4-00c04fd430c8", text: "hi", mood: "happy", at: "2026-01-02T03:04:05Z",
  labels: ["a"], counts: { a: 1 }, image: "AQI=", extra: { any: [1] },
};
for (let attempt = 0; attempt < 2; attempt++) {
  const said = await api.POST("/tenants/{tenant}/chats/{id}/say", { params: { path, header: { "Idempotency-Key": "k" } }, body: message });
  assert.ok(!said.error);
  const chat: Schemas["Chat"] = said.data; // not a union
  assert.deepEqual(chat, { author: "ann", count: 1, last: message });
}
const rude = await api.POST("/tenants/{tenant}/chats/{id}/say", { params: { path }, body: { ...message, text: "rude" } });
assert.equal(rude.error?.detail, "the message is rude");
// @ts-expect-error: the enum has no such value
const angry = await api.POST("/tenants/{tenant}/chats/{id}/say", { params: { path }, body: { ...message, mood: "angry" } });
assert.equal(angry.error?.code, "invalid");

const read = await api.GET("/tenants/{tenant}/chats/{id}", { params: { path, query: { brief: true } } });
assert.ok(!read.error);
const brief: Schemas["Chat"] = read.data; // although the route can stream
assert.deepEqual(brief, { author: "ann", count: 1, last: null });

const payment = { account: "typescript", cents: 250, added: true };
assert.equal((await api.POST("/hooks/payment", { body: payment })).error?.status, 401);
assert.equal((await api.POST("/hooks/payment", { body: payment, headers: { "X-Hook-Key": "secret" } })).data, 250);

const run = (id: string) => ({ path: { id: `typescript-${id}` } });
const slow: Schemas["Order"] = { title: "", slow: true };
const made = await api.POST("/reports/{id}", { params: run("quick"), body: { title: "quick" } });
assert.equal(made.data?.title, "quick");
assert.equal((await api.GET("/reports/{id}", { params: run("quick") })).data?.status, "succeeded");

const pending = await api.POST("/reports/{id}/briefly", { params: run("slow"), body: slow });
assert.deepEqual([pending.response.status, pending.response.headers.get("Location")], [202, "/reports/typescript-slow"]);
assert.ok(!(await api.POST("/reports/{id}/approve", { params: run("slow"), body: { title: "approved" } })).error);
assert.equal((await api.POST("/reports/{id}", { params: run("slow"), body: slow })).data?.title, "approved");

assert.ok(!(await api.POST("/reports/{id}/force", { params: run("forced"), body: { title: "forced" } })).error);
assert.equal((await api.POST("/reports/{id}", { params: run("forced"), body: slow })).data?.title, "forced");

assert.ok(!(await api.POST("/reports/{id}/start", { params: run("cancelled"), body: slow })).error);
assert.ok(!(await api.POST("/reports/{id}/cancel", { params: run("cancelled") })).error);
assert.equal((await api.POST("/reports/{id}", { params: run("cancelled"), body: slow })).error?.code, "run-cancelled");

class Authorized extends WebSocket {
  constructor(url: string | URL) {
    super(url, { headers: { Authorization: "Bearer token-of-ann" } } as never); // an extension of Node.js
  }
}
const socket = connect<Schemas["ChatSocket"]>(`${baseUrl}/tenants/t/chats/socket/live`, { WebSocket: Authorized });
const live: Schemas["Chat"] = await socket.call("say", message);
assert.deepEqual(live, { author: "ann", count: 1, last: message });
// @ts-expect-error: the route has no such method
await assert.rejects(socket.call("shout", message), { status: 404 });
// @ts-expect-error: the argument has required fields
await assert.rejects(socket.call("say"), { status: 400 });
socket.close();
