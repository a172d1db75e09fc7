// SPDX-License-Identifier: GPL-2.0-or-later
import { AccessControl } from "../../../../lib/access/access_control.ts";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { type Authority, foundAuthority } from "../../../../lib/pki/authority.ts";
import { CurrentCredentials } from "../../../../lib/pki/current_credentials.ts";
import type { Files } from "../../../../lib/posix/files.ts";
import { LocalFiles } from "../../../../lib/posix/local_files.ts";
import { Tree } from "../../../../lib/posix/tree.ts";
import { type LogLine, recordingLogger } from "../../../support/api_fixture.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { CLUSTER, HOST, securedHost } from "../../pki/support/credentials.ts";

/** How often the hosts of the tests read the list. */
export const READ_MS = 20;
/** Work that outlived its host would write into the directory while that is removed. */
export const CLOSE_MS = 60_000;

/** The access list of one host. */
export interface AccessHost extends AsyncDisposable {
  readonly access: AccessControl;
  readonly credentials: CurrentCredentials;
  readonly health: Health;
  readonly lines: LogLine[];
  /** The file that keeps the list over a restart. */
  readonly memory: string;
}

export interface AccessHostOptions {
  /** Hosts with the same name have the same memory. */
  readonly name?: string;
  /** Its UUID. */
  readonly host?: string;
  /** Whether it has the authority's key. */
  readonly isSigner?: boolean;
  readonly files?: Files;
  readonly clock?: () => number;
  /** How often it reads the list. */
  readonly readMs?: number;
  readonly onDevices?: (patterns: readonly string[]) => void;
}

/** A storage for several hosts, and the authority of their cluster. */
export class AccessHosts implements AsyncDisposable {
  /** @param authority can be replaced by another one */
  private constructor(readonly dir: TempDir, public authority: Authority) {}

  static async create(): Promise<AccessHosts> {
    return new AccessHosts(await TempDir.create(), await foundAuthority(CLUSTER, Date.now()));
  }

  /** The path of a list: "latest", or its number. */
  path(name: string | number): string {
    return this.dir.at(`.virtxd/access/${name}.json`);
  }

  async open(
    {
      name = "virt1",
      host = HOST,
      isSigner = false,
      files = new LocalFiles(),
      clock = Date.now,
      readMs = READ_MS,
      onDevices = () => {},
    }: AccessHostOptions = {},
  ): Promise<AccessHost> {
    const { credentials } = await securedHost({ authority: this.authority, host });
    const current = new CurrentCredentials(credentials);
    const health = new Health();
    const lines: LogLine[] = [];
    const memory = this.dir.at(`${name}/access.json`);
    const access = await AccessControl.open({
      tree: new Tree(this.dir.path, files),
      memory,
      credentials: current,
      authority: { read: () => Promise.resolve(isSigner ? this.authority : undefined) },
      clock,
      onDevices,
      health,
      log: recordingLogger(lines),
      readMs,
      closeMs: CLOSE_MS,
    });
    return {
      access,
      credentials: current,
      health,
      lines,
      memory,
      [Symbol.asyncDispose]: () => access[Symbol.asyncDispose](),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.dir[Symbol.asyncDispose]();
  }
}
