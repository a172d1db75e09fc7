// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { proxyFor } from "../../../lib/posix/proxy.ts";
import { run } from "../../../scripts/command.ts";
import { VIRTXD } from "../../support/program.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";

const choose = (url: string, env: Record<string, string>) => proxyFor(new URL(url), (name) => env[name]);
const isDirect = (url: string, no_proxy: string) => choose(url, { all_proxy: "p:1", no_proxy }) === undefined;

Deno.test("the URL's scheme chooses the proxy, and a bad one is refused without its password", () => {
  const env = { https_proxy: "proxy.test:3128", all_proxy: "socks5://other.test:1080" };
  assert.equal(choose("https://a.test", env), "http://proxy.test:3128/");
  assert.equal(choose("http://a.test", env), "socks5://other.test:1080");
  assert.equal(choose("https://a.test", { http_proxy: "proxy.test" }), undefined);
  assert.throws(() => choose("https://a.test", { https_proxy: "ftp://me:secret@proxy.test" }), {
    message: "HTTPS_PROXY is not an http, https or socks5 URL",
  });
});

Deno.test("NO_PROXY takes domains, ports, addresses and subnets", () => {
  for (const entry of ["*", "b.test", ".b.test", "*.b.test", "x, A.B.test", "b.test:443"]) {
    assert.ok(isDirect("https://a.b.test", entry), entry);
  }
  for (const entry of ["", "est", "a.b", "b.test:80"]) assert.ok(!isDirect("https://a.b.test", entry), entry);
  for (const entry of ["192.0.2.7", "192.0.2.0/24", "192.0.2.7:81"]) {
    assert.ok(isDirect("http://192.0.2.7:81", entry), entry);
  }
  for (const entry of ["2.7", "192.0.2.0/30", "192.0.2.0/", "192.0.2.0/33"]) {
    assert.ok(!isDirect("http://192.0.2.7", entry), entry);
  }
  for (const entry of ["2001:db8::80", "[2001:db8::80]:80", "2001:db8::/32"]) {
    assert.ok(isDirect("http://[2001:db8::80]", entry), entry);
  }
  for (const host of ["localhost", "127.0.0.2", "[::1]"]) assert.ok(isDirect(`http://${host}`, ""), host);
});

Deno.test("no other entry of NO_PROXY keeps one from matching", async () => {
  const entry = fc.tuple(
    fc.oneof(fc.string(), fc.ipV4(), fc.ipV6()),
    fc.constantFrom("", "/", ":", "%"),
    fc.nat(200),
  );
  const host = fc.oneof(fc.domain(), fc.ipV4(), fc.ipV6().map((address) => `[${address}]`));
  await fc.assert(
    fc.property(entry, host, (other, host) => isDirect(`http://${host}`, `${other.join("")},${host}`)),
    { seed: 1 },
  );
});

Deno.test("the program asks an identity provider through the proxy, and its cluster directly", async () => {
  await using host = await SecuredDaemon.start();
  const asked: string[] = [];
  await using proxy = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ method, headers }) => {
    asked.push(`${method} ${headers.get("host")} ${headers.get("proxy-authorization")}`);
    return new Response(null, { status: 403 });
  });
  const env = {
    ALL_PROXY: `http://me:p%40ss@127.0.0.1:${proxy.addr.port}`,
    VIRTX_API_SERVER: `unix:${host.socket}`,
  };
  const virtx = (line: string) =>
    run([
      "env",
      ...["https_proxy", "HTTPS_PROXY", "all_proxy"].flatMap((name) => ["-u", name]),
      ...VIRTXD,
      ...line.split(" "),
    ], { env });
  assert.equal((await virtx("vm list")).code, 0);
  const { stderr } = await virtx("oidc set https://sso.test --admin admins");
  assert.deepEqual(asked, [`CONNECT sso.test:443 Basic ${btoa("me:p@ss")}`], stderr);
  assert.match(stderr, /the proxy refused/);
});
