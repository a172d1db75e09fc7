// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { knockWithTls, qemuProblem } from "../../../lib/libvirt/migration/tls_reach.ts";
import { daemon, HOSTNAME } from "../../support/tcp_daemon.ts";
import { certifiedQemu, NO_CERTIFICATE, securedHost } from "../pki/support/credentials.ts";
import { certified } from "../pki/support/people.ts";

const DAY_MS = 86_400_000;

Deno.test("a daemon that is not there, speaks no TLS or hangs is told apart", async () => {
  const { credentials } = await securedHost();
  const listener = Deno.listen({ hostname: HOSTNAME, port: 0 });
  const { port } = listener.addr;
  listener.close();
  await assert.rejects(knockWithTls(HOSTNAME, credentials, port), {
    kind: "unreachable",
    message: /nothing listens .*REFUSED.*libvirtd-tls\.socket/,
  });
  {
    using rude = daemon((connection) => connection.close());
    await assert.rejects(knockWithTls(HOSTNAME, credentials, rude.port), /does not speak TLS/);
  }
  const held: Deno.TcpConn[] = [];
  using silent = daemon((connection) => void held.push(connection));
  await assert.rejects(knockWithTls(HOSTNAME, credentials, silent.port), /does not answer within 10 s/);
  for (const connection of held) connection.close();
});

Deno.test("a stranger is told apart, also with nonsense behind its certificate", async () => {
  const { credentials } = await securedHost();
  const { cert, key } = await certified("stranger", { isAuthority: false });
  using stranger = Deno.listenTls({ hostname: HOSTNAME, port: 0, cert: cert + NO_CERTIFICATE, key });
  const knocking = knockWithTls(HOSTNAME, credentials, stranger.addr.port);
  const refused = assert.rejects(knocking, /a certificate that is not of this cluster/);
  using connection = await stranger.accept();
  await Promise.allSettled([connection.handshake(), refused]);
  await refused;
});

Deno.test("QEMU can encrypt only with a valid certificate", async () => {
  const now = Date.now();
  const { authority, credentials } = await securedHost();
  assert.match(qemuProblem(credentials, now) ?? "", /has no certificate yet/);
  const qemu = await certifiedQemu(authority, { now });
  assert.equal(qemuProblem({ ...credentials, qemu }, now + 29 * DAY_MS), undefined);
  assert.match(qemuProblem({ ...credentials, qemu }, now + 31 * DAY_MS) ?? "", /expired on \d{4}-/);
});
