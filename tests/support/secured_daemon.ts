// SPDX-License-Identifier: GPL-2.0-or-later
import { readAs } from "../../lib/client/read.ts";
import { ApiClient } from "../../lib/http/client.ts";
import type { Role } from "../../lib/model/access/principal.ts";
import { type Authority, foundAuthority } from "../../lib/pki/authority.ts";
import { AuthorityFile } from "../../lib/pki/authority_file.ts";
import { CredentialStore } from "../../lib/pki/credentials.ts";
import { CLUSTER, securedHost } from "../unit/pki/support/credentials.ts";
import { DaemonProcess, daemonStorage } from "./daemon_process.ts";
import type { TempDir } from "./temp_dir.ts";
import { freePort } from "./free_port.ts";

export interface SecuredDaemonOptions {
  /** The program to run instead of the source. Needs root. */
  readonly executable?: string;
  /** Added to the command line. */
  readonly args?: readonly string[];
  /** A command that runs the daemon. */
  readonly under?: readonly string[];
  /** Fills the storage before the start. */
  readonly prepare?: (root: string, authority: Authority) => Promise<void>;
}

/** The real daemon as the first host of a secured cluster, which it has the authority of. */
export class SecuredDaemon implements AsyncDisposable {
  private constructor(
    readonly root: TempDir,
    readonly daemon: DaemonProcess,
    readonly authority: Authority,
    /** Its first address: `https://127.0.0.1:port`, unless the command line says otherwise. */
    readonly url: string,
    /** The unix socket. */
    readonly socket: string,
    /** Where other hosts reach it. */
    readonly hostPort: number,
  ) {}

  static async start(
    { executable, args = [], under = [], prepare }: SecuredDaemonOptions = {},
  ): Promise<SecuredDaemon> {
    await using held = new AsyncDisposableStack();
    const root = held.use(await daemonStorage({ forExecutable: executable !== undefined }));
    const authority = await foundAuthority(CLUSTER, Date.now());
    const { credentials } = await securedHost({ authority, host: await uuidOfThisHost() });
    await new CredentialStore(root.at("pki")).write(credentials);
    await new AuthorityFile(root.at("pki")).write(authority);
    await prepare?.(root.path, authority);
    const socket = root.at("run/virtxd.sock"), hostPort = freePort();
    const daemon = held.use(
      DaemonProcess.spawn(
        root,
        ["--socket", socket, "--host-port", String(hostPort), ...args],
        under,
        executable,
      ),
    );
    const url = await daemon.ready();
    held.move();
    return new SecuredDaemon(root, daemon, authority, url, socket, hostPort);
  }

  /** Makes a token that is valid for an hour. */
  async createToken(name: string, role: Role): Promise<string> {
    using api = new ApiClient({ address: `unix:${this.socket}` });
    const { body } = await api.request("POST", "/tokens", { name, role, expires: Date.now() + 3_600_000 });
    return readAs("IssuedToken", body).token ?? "";
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.daemon[Symbol.asyncDispose]();
    await this.root[Symbol.asyncDispose]();
  }
}

let uuid: string | undefined;

/** The daemon's name for this machine. The first call starts a daemon to find out. */
async function uuidOfThisHost(): Promise<string> {
  if (uuid !== undefined) return uuid;
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  return uuid = String((await daemon.line("monitoring")).host);
}
