// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import type { HostMember } from "../../../lib/cluster/members/members.ts";
import { withoutRemoved } from "../../../lib/daemon/ca.ts";
import { HostState } from "../../../lib/model/enums.ts";
import { CurrentCredentials } from "../../../lib/pki/current_credentials.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { HOST, securedHost } from "../pki/support/credentials.ts";

Deno.test("a host that was removed does not get what is for the one with the authority, until it joins again", async () => {
  const now = Date.now();
  const { authority, credentials } = await securedHost({ now });
  const held = new CurrentCredentials(credentials);
  const removed = numberedUuid(8);
  const members: readonly HostMember[] = [removed, HOST].map((uuid) => ({
    peer: {
      uuid,
      name: uuid,
      address: "192.0.2.1",
      port: 8080,
      prototype: false,
      capabilities: new Set<string>(),
      isSigner: true,
    },
    cstate: HostState.active,
  }));
  const member = (uuid: string) => members.find(({ peer }) => peer.uuid === uuid);
  const cluster = withoutRemoved({ hosts: () => members, member, conditionsOf: () => [] }, held);
  const signers = () => Array.from(cluster.hosts(), ({ peer }) => peer.uuid);
  assert.deepEqual(signers(), [removed, HOST]);
  held.meet((await securedHost({ authority, host: removed, now })).credentials);
  held.revoke(new Map([[removed, now + 1_000]]));
  assert.deepEqual(
    [signers(), cluster.member(removed), cluster.member(HOST)],
    [[HOST], undefined, members[1]],
  );
  held.meet((await securedHost({ authority, host: removed, now: now + 5_000 })).credentials);
  assert.deepEqual(signers(), [removed, HOST]);
});

Deno.test("a daemon lists itself as a holder, and re-signs its VMs before a rotation ends", async () => {
  await using daemon = await SecuredDaemon.start();
  const virtx = async (line: string) => {
    const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout.trim();
  };
  await daemon.daemon.line("renewed the certificates of this host"); // QEMU had none
  await virtx("vm create --name web --memory 64MiB --disk size=1MiB");
  assert.match(await virtx("ca set --auto"), /^Selection +auto\n.*\n.*3650 days left.*\nCA backup +none/);
  await virtx("cluster recertify --now");
  await daemon.daemon.line("all hosts have dropped the old CA");

  const { holders: [{ uuid: host }] } = JSON.parse(await virtx("ca status -o json"));
  const { uuid } = JSON.parse(await virtx("vm get web -o json"));
  const [, signer = ""] =
    /virtx-signature \d+ (\S+)/.exec(await Deno.readTextFile(daemon.root.at(`xml/${host}/${uuid}.xml`))) ??
      [];
  const trusted = await Deno.readTextFile(daemon.root.at("pki/trusted.pem"));
  assert.notEqual(trusted, daemon.authority.certificate);
  assert.ok(
    new X509Certificate(Buffer.from(signer, "base64")).verify(new X509Certificate(trusted).publicKey),
  );
});
