// SPDX-License-Identifier: GPL-2.0-or-later
import { Secret, TOTP } from "otpauth";
import type { FeatureHost } from "../../../../lib/daemon/feature.ts";
import { openAccounts } from "../../../../lib/features/accounts/server/accounts.ts";
import type { LoginRecord } from "../../../../lib/features/accounts/server/login_record.ts";
import { LocalFiles } from "../../../../lib/posix/local_files.ts";
import { Tree } from "../../../../lib/posix/tree.ts";
import { ObjectKinds } from "../../../../lib/registry/object_kinds.ts";
import { ClusterSecrets } from "../../../../lib/secrets/cluster_secrets.ts";
import { recordingLogger } from "../../../support/api_fixture.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { AccessHosts, CLOSE_MS } from "../../access/support/access_hosts.ts";

export const PASSWORD = "correct horse battery";

/** Hosts with accounts on one storage and one clock. The first holds the CA. */
export async function accountHosts() {
  await using held = new AsyncDisposableStack();
  const hosts = held.use(await AccessHosts.create());
  const time = { now: Date.now() + 60_000 };
  const clock = () => time.now;
  let signer: ClusterSecrets;
  const receivers = new Map<number, (record: LoginRecord) => Promise<LoginRecord>>();

  async function open(number: number) {
    const hostUuid = numberedUuid(number);
    const host = held.use(
      await hosts.open({ name: `virt${number}`, host: hostUuid, isSigner: number === 1, clock }),
    );
    const log = recordingLogger(host.lines);
    const secrets = held.use(
      new ClusterSecrets({
        ...host,
        list: host.access.list,
        authority: { read: () => Promise.resolve(number === 1 ? hosts.authority : undefined) },
        keyFile: hosts.dir.at(`virt${number}/secrets.key`),
        closeMs: CLOSE_MS,
        sendKey: (key) => signer.writer.addReader(hostUuid, key),
        log,
      }),
    );
    signer ??= secrets;
    const storage = { isHung: false, reachesOthers: true };
    /** As after a restart of the daemon. */
    const reopen = () => {
      const core = {
        hostUuid,
        inventory: { hosts: () => [] },
        kinds: new ObjectKinds({ tree: new Tree(hosts.dir.path, new LocalFiles()) }),
        files: { refusal: () => storage.isHung ? "it hangs" : undefined },
      };
      const directories = { stateFile: (_: string, name: string) => hosts.dir.at(`virt${number}/${name}`) };
      const context = { clock, health: host.health, log, directories };
      const exchange = (record: LoginRecord) =>
        Promise.all(
          [...receivers].filter(([other]) => other !== number && storage.reachesOthers)
            .map(([, receive]) => receive(record)),
        );
      const feature = { core, context } as unknown as FeatureHost;
      const accounts = openAccounts(feature, { ...host, secrets }, exchange);
      receivers.set(number, (record) => accounts.records.receive(record));
      host.access.useSessions(accounts.tokens);
      return accounts;
    };
    const self = {
      ...host,
      ...reopen(),
      hostUuid,
      secrets,
      storage,
      restart: () => void Object.assign(self, reopen()),
      async userOf(token: string) {
        await host.access.refresh();
        await host.access.learn(token);
        return host.access.userOf(token);
      },
    };
    return self;
  }

  const virt1 = await open(1);
  const virt2 = await open(2);
  const codeOf = (seed: string) =>
    new TOTP({ secret: Secret.fromBase32(seed) }).generate({ timestamp: time.now });
  let addresses = 0;
  /** Each has a new address, so that no earlier failure delays it. */
  const caller = () => ({ address: `192.0.2.${++addresses}`, client: "test" });

  async function accept(invitation: string, password = PASSWORD) {
    const { seed } = await virt2.logins.prepare(invitation);
    const enrolled = await virt1.logins.enrol(
      { invitation, password, seed, passcode: codeOf(seed) },
      caller(),
    );
    return {
      ...enrolled,
      seed,
      /** The factors of a login with a recovery code. */
      recovery: (index: number) => ({ password, passcode: enrolled.recoveryCodes[index] ?? "" }),
      /** The factors of a login, with a code that was not used yet. */
      next() {
        time.now += 30_000;
        return { password, passcode: codeOf(seed) };
      },
    };
  }
  const invite = (name: string) => virt1.users.invite({ name, role: "operator", by: "local" }, {});
  const enrol = async (name: string, password = PASSWORD) =>
    await accept((await invite(name)).code, password);
  const moved = held.move();
  return {
    ...{ virt1, virt2, time, dir: hosts.dir, codeOf, caller, invite, accept, enrol },
    [Symbol.asyncDispose]: () => moved.disposeAsync(),
  };
}
