// SPDX-License-Identifier: GPL-2.0-or-later
/** The world outside the two sites: a mail server, a webhook, and a restic server. */
import type { ClusterProblem } from "../../../lib/model/api.gen.ts";
import { until } from "../../../scripts/lab/until.ts";
import { freePort } from "../../support/free_port.ts";
import { SmtpServer } from "../../support/smtp_server.ts";
import { TempDir } from "../../support/temp_dir.ts";

/** "a" runs the VMs. "b" has their replicas, and is the vault. */
export type SiteName = "a" | "b";

/** What a receiver has learned about a problem. */
export interface Notice {
  readonly channel: "mail" | "webhook";
  readonly site: SiteName;
  readonly type: "start" | "end" | "event";
  readonly code: string;
  /** It has the subject and the reason. */
  readonly text: string;
  readonly arrived: number;
}

/** An item of a webhook's body. */
interface Posted {
  readonly type: "problem" | "resolved" | "event";
  readonly problem: ClusterProblem;
  readonly started?: readonly { readonly reason: string }[];
  readonly ended?: readonly { readonly reason: string }[];
}

/** Collects the notifications of both sites. */
export class Inbox implements AsyncDisposable {
  /** The problems whose end the webhook has not received, by site and ID. */
  readonly unresolved = new Map<string, string>();
  readonly webhook: Deno.HttpServer<Deno.NetAddr>;
  readonly #notices: Notice[] = [];
  #mailsRead = 0;

  private constructor(readonly smtp: SmtpServer, address: string) {
    this.webhook = Deno.serve({ hostname: address, port: 0, onListen() {} }, async (request) => {
      const { notifications }: { notifications: Posted[] } = await request.json();
      for (const posted of notifications) this.#addPosted(request.url.endsWith("/a") ? "a" : "b", posted);
      return new Response();
    });
  }

  static async start(address: string): Promise<Inbox> {
    return new Inbox(await SmtpServer.start({ address }), address);
  }

  /** All so far. A mail counts as arrived when this is first called after it. */
  notices(): readonly Notice[] {
    const mails = this.smtp.mails.slice(this.#mailsRead);
    this.#mailsRead += mails.length;
    for (const { to, text } of mails) {
      for (const paragraph of text.split(/\r?\n\r?\n/)) {
        const [, heading, code] = /^(INFO|WARNING|CRITICAL|(?:PARTLY )?RESOLVED) (\w+)/.exec(paragraph) ?? [];
        if (heading === undefined || code === undefined) continue;
        this.#notices.push({
          channel: "mail",
          site: to[0]?.startsWith("a@") ? "a" : "b",
          type: heading.endsWith("RESOLVED") ? "end" : "start",
          code,
          // Under "Still", it repeats the causes that have not changed.
          text: paragraph.replace(/^ +Still: .*/ms, "").replace(/\s+/g, " "),
          arrived: Date.now(),
        });
      }
    }
    return this.#notices;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.webhook.shutdown();
    await this.smtp[Symbol.asyncDispose]();
  }

  #addPosted(site: SiteName, { type, problem, started, ended }: Posted): void {
    const { id, code, subject } = problem;
    const add = (type: Notice["type"], { reason }: { readonly reason: string }): void => {
      const text = `${subject.kind} ${subject.name}: ${reason}`;
      this.#notices.push({ channel: "webhook", site, type, code, text, arrived: Date.now() });
    };
    if (type === "event") return add("event", problem);
    if (!started?.length && !ended?.length) add(type === "problem" ? "start" : "end", problem);
    for (const cause of started ?? []) add("start", cause);
    for (const cause of ended ?? []) add("end", cause);
    if (type === "resolved") this.unresolved.delete(`${site} ${id}`);
    else this.unresolved.set(`${site} ${id}`, `${code} of ${subject.kind} ${subject.name} at site ${site}`);
  }
}

/** rclone's server for restic's REST protocol. */
export class ResticServer implements AsyncDisposable {
  readonly #port = freePort();
  #process: Deno.ChildProcess | undefined;

  private constructor(readonly repository: TempDir, private readonly address: string) {}

  static async start(address: string): Promise<ResticServer> {
    const server = new ResticServer(await TempDir.create(), address);
    await server.listen();
    return server;
  }

  get url(): string {
    return `rest:http://${this.address}:${this.#port}/`;
  }

  async listen(): Promise<void> {
    const args = [
      "--config=",
      "serve",
      "restic",
      `--addr=${this.address}:${this.#port}`,
      this.repository.path,
    ];
    this.#process = new Deno.Command("rclone", { args, stdout: "null", stderr: "null" }).spawn();
    const connect = () => Deno.connect({ hostname: this.address, port: this.#port }).catch(() => undefined);
    (await until("rclone to listen", connect, 120_000)).close();
  }

  async stop(): Promise<void> {
    await this.#process?.[Symbol.asyncDispose]();
    this.#process = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    await this.repository[Symbol.asyncDispose]();
  }
}
