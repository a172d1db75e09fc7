// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { askIssuer } from "../../../lib/access/oidc/ask_issuer.ts";

Deno.test("an issuer cannot send a host to other servers, nor keep it waiting or fill its memory", async () => {
  const late = Promise.withResolvers<Response>();
  const endless = () => new ReadableStream({ pull: (body) => body.enqueue(new Uint8Array(65_536)) });
  const answers: Readonly<Record<string, () => Response | Promise<Response>>> = {
    "/elsewhere": () => new Response(null, { status: 302, headers: { location: "/internal" } }),
    "/endless": () => new Response(endless()),
    "/late": () => late.promise,
  };
  const asked: string[] = [];
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    const { pathname } = new URL(url);
    asked.push(pathname);
    return answers[pathname]?.() ?? new Response();
  });
  const url = `http://127.0.0.1:${server.addr.port}`;
  assert.equal((await askIssuer(`${url}/elsewhere`)).status, 302);
  await assert.rejects(askIssuer(`${url}/endless`), /its answer is too long/);
  // Compared here, because on a busy machine the next request is given up before it arrives.
  assert.deepEqual(asked, ["/elsewhere", "/endless"]);
  await assert.rejects(askIssuer(`${url}/late`, { timeoutMs: 50 }), { kind: "timeout" });
  late.resolve(new Response());
});
