// SPDX-License-Identifier: GPL-2.0-or-later
import { AccessControl } from "../../../../lib/access/access_control.ts";
import { CaHolders } from "../../../../lib/access/ca_holders.ts";
import { caStatus } from "../../../../lib/access/ca_status.ts";
import { SharedAuthority } from "../../../../lib/access/shared_authority.ts";
import type { HostMember } from "../../../../lib/cluster/members/members.ts";
import { Signers } from "../../../../lib/cluster/signers.ts";
import { withoutRemoved } from "../../../../lib/daemon/ca.ts";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger as log } from "../../../../lib/diagnostics/log.ts";
import { HostState } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import type { Authority } from "../../../../lib/pki/authority.ts";
import { AuthorityFile } from "../../../../lib/pki/authority_file.ts";
import type { Credentials } from "../../../../lib/pki/credentials.ts";
import { CurrentCredentials } from "../../../../lib/pki/current_credentials.ts";
import { LocalFiles } from "../../../../lib/posix/local_files.ts";
import { Tree } from "../../../../lib/posix/tree.ts";
import type { FaultHook } from "../../../../lib/std/fault.ts";
import type { CaStatus } from "../../../../lib/wire/ca.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { certifiedQemu, securedHost } from "../../pki/support/credentials.ts";
import { CLOSE_MS } from "./access_hosts.ts";

/** One host's CA, with real files. Nothing polls: {@link follow} does what the daemon does by itself. */
export class CaHost {
  readonly uuid: string;
  readonly file: AuthorityFile;
  readonly health = new Health();
  credentials: CurrentCredentials;
  access!: AccessControl;
  ca!: SharedAuthority;
  signers!: Signers;
  holders!: CaHolders;
  status!: () => CaStatus;
  /** What Serf shows. */
  isUp = true;
  isSigner = false;
  canHold = true;
  isTooOld = false;
  version = "0.8.0";
  /** Whether other holders cannot connect to it. */
  isCutOff = false;
  fault: FaultHook | undefined;

  constructor(readonly all: CaHosts, readonly name: string, credentials: Credentials) {
    this.uuid = credentials.host;
    this.file = new AuthorityFile(all.dir.at(`${name}/pki`));
    this.credentials = new CurrentCredentials(credentials);
  }

  get member(): HostMember {
    const { uuid, name, isSigner, canHold } = this;
    const peer = {
      uuid,
      name,
      isSigner,
      address: "127.0.0.1",
      port: 8080,
      prototype: false,
      isTooOld: this.isTooOld,
      version: this.version,
      capabilities: new Set(canHold ? ["shared_ca"] : []),
    };
    return { peer, cstate: this.isUp ? HostState.active : HostState.failed };
  }

  /** Starts or restarts virtxd. */
  async start(): Promise<void> {
    await this.access?.[Symbol.asyncDispose]();
    const { all, uuid: self, file, health } = this;
    const credentials = this.credentials = new CurrentCredentials(this.credentials.current);
    const clock = () => all.now;
    const find = (uuid: string) => all.hosts.find((host) => host.uuid === uuid);
    const nameOf = (uuid: string) => find(uuid)?.name ?? uuid;
    const access = this.access = await AccessControl.open({
      tree: new Tree(all.dir.at("vms"), new LocalFiles()),
      memory: all.dir.at(`${this.name}/access.json`),
      authority: file,
      readMs: 3_600_000,
      closeMs: CLOSE_MS,
      fault: (point) => this.fault?.(point),
      ...{ credentials, clock, health, log },
    });
    await access.refresh();
    const cluster = withoutRemoved({
      hosts: () => all.hosts.map(({ member }) => member),
      member: (uuid) => find(uuid)?.member,
      conditionsOf: () => [],
    }, credentials);
    const signers = this.signers = new Signers({ cluster, self, holders: () => this.ca.state?.holders });
    const ca = this.ca = new SharedAuthority({
      ...{ access, file, credentials, signers, log },
      fetchKey: async ({ uuid }, certificate) => {
        const other = find(uuid);
        if (!other || other.isCutOff) throw new VirtxError("unreachable", "no route");
        return await other.ca.keyFor(self, certificate);
      },
    });
    this.holders = new CaHolders({ ca, cluster, signers, self, nameOf, clock, pause: () => all.pause() });
    this.status = () =>
      caStatus({
        state: ca.state,
        hasKey: this.isSigner,
        credentials,
        cluster,
        signers,
        nameOf,
        now: all.now,
      });
    this.isUp = true;
  }

  async follow(): Promise<void> {
    await this.access.refresh();
    await this.ca.follow();
    this.isSigner = await this.ca.read() !== undefined;
  }
}

/** Made once, since certificates take time. */
let founded: ReturnType<typeof found> | undefined;

async function found() {
  const { authority } = await securedHost();
  const qemu = await certifiedQemu(authority);
  const hosts = await Promise.all([1, 2, 3, 4].map((n) => securedHost({ authority, host: numberedUuid(n) })));
  return { authority, credentials: hosts.map(({ credentials }) => ({ ...credentials, qemu })) };
}

/** Up to four hosts on one storage. virt1 has the CA, as in a cluster from an earlier version. */
export class CaHosts implements AsyncDisposable {
  readonly hosts: CaHost[] = [];
  now = Date.now();
  /** What happens while a host waits for others. */
  pause = (): Promise<void> => this.follow();

  private constructor(readonly dir: TempDir, readonly authority: Authority) {}

  /** @param prepare changes the files of virt1 before its first start */
  static async create(count: number, prepare?: (first: CaHost) => Promise<void>): Promise<CaHosts> {
    const { authority, credentials } = await (founded ??= found());
    const all = new CaHosts(await TempDir.create(), authority);
    await Deno.mkdir(all.dir.at("vms"));
    all.hosts.push(...credentials.slice(0, count).map((each, at) => new CaHost(all, `virt${at + 1}`, each)));
    await all.host(1).file.write(authority);
    await prepare?.(all.host(1));
    for (const host of all.hosts) await host.start();
    await all.follow();
    return all;
  }

  /** With the first three hosts as holders. */
  static async shared(count: number): Promise<CaHosts> {
    const all = await CaHosts.create(count);
    await all.host(1).holders.choose("auto");
    return all;
  }

  host(n: number): CaHost {
    const host = this.hosts[n - 1];
    if (host === undefined) throw new RangeError(`There is no host ${n}`);
    return host;
  }

  async follow(): Promise<void> {
    for (const host of this.hosts) if (host.isUp) await host.follow();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { access } of this.hosts) await access[Symbol.asyncDispose]();
    await this.dir[Symbol.asyncDispose]();
  }
}
