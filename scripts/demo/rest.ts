// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../lab/host.ts";
import { until } from "../lab/until.ts";

/** What it takes to use a secure cluster. */
export interface Access {
  /** The certificate of the cluster's authority, as PEM. */
  readonly authority: string;
  readonly token: string;
  /** A configuration of curl with both. */
  readonly file: string;
}

/** Makes a token for the demo, as an administrator would. @param file the configuration of curl to write */
export async function giveAccess(host: LabHost, file: string): Promise<Access> {
  const token = (await host.exec(["virtx", "token", "create", "demo", "--role", "admin", "--quiet"])).trim();
  const authority = await host.exec(["cat", "/var/lib/virtxd/pki/trusted.pem"]);
  const certificate = file.replace(/curl$/, "pem");
  await Deno.writeTextFile(certificate, authority);
  const header = `Authorization: Bearer ${token}`;
  const settings = `cacert = "${certificate}"\nheader = "${header}"\nnoproxy = "*"\n`;
  await Deno.writeTextFile(file, settings, { mode: 0o600 });
  return { authority, token, file };
}

/** Reads from the REST API. */
export class Rest {
  readonly url: string;
  /** The project's directory, that files are relative to. */
  readonly #root: string;
  readonly #access: Access;
  readonly #client: Deno.HttpClient;

  constructor({ url, root, access }: {
    readonly url: string;
    readonly root: string;
    readonly access: Access;
  }) {
    this.url = url;
    this.#root = root;
    this.#access = access;
    this.#client = Deno.createHttpClient({ caCerts: [access.authority] });
  }

  /** Waits until virtxd is ready. */
  async ready(timeoutMs: number): Promise<void> {
    await until(
      `virtxd to be ready at ${this.url}`,
      async () => {
        try {
          const signal = AbortSignal.timeout(2_000);
          const response = await fetch(`${this.url}/readyz`, { signal, client: this.#client });
          await response.body?.cancel();
          return response.ok || undefined;
        } catch (error) {
          if (error instanceof TypeError || error instanceof DOMException) return undefined; // Nobody answers yet.
          throw error;
        }
      },
      timeoutMs,
      50,
    );
  }

  async get(path: string): Promise<unknown> {
    const headers = { Authorization: `Bearer ${this.#access.token}` };
    return await (await fetch(this.url + path, { client: this.#client, headers })).json();
  }

  /** The command line that sends the same request. */
  curl(path: string): string {
    return `curl -K ${this.#access.file.replace(`${this.#root}/`, "")} ${this.url}${path}`;
  }
}
