// SPDX-License-Identifier: GPL-2.0-or-later
import { randomBytes, X509Certificate } from "node:crypto";
import type { SummaryMail } from "../../../api/pipeline/feature_ports.ts";
import { invalidRequest } from "../../../http/body.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import { type FieldIssue, VirtxError } from "../../../model/error.ts";
import { NOTIFY_SECRET } from "../../../model/access/secret.ts";
import { msg } from "../../../model/message.ts";
import { NO_TLS, reasonOf } from "../../../posix/reason.ts";
import type { ClusterObjects } from "../../../registry/cluster_objects.ts";
import type { ClusterSecrets } from "../../../secrets/cluster_secrets.ts";
import type { SecretService } from "../../../secrets/secret_service.ts";
import { byName } from "../../../std/by_name.ts";
import type { Clock } from "../../../std/clock.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import {
  DAY_S,
  hasSecret,
  isWebhook,
  type NotifyOptions,
  type NotifyTarget,
  type NotifyUpdate,
} from "../schema/targets.ts";
import { formatAt } from "./formats.ts";
import type { Batch } from "./message.ts";

const SEND_MS = 30_000, READ_MS = 2_000;

interface TargetsOptions {
  readonly objects: ClusterObjects<NotifyTarget | undefined>;
  /** Both are undefined if the cluster is not secured. */
  readonly secrets: {
    readonly stored: ClusterSecrets | undefined;
    readonly service: SecretService | undefined;
  };
  /** Why the shared storage cannot be used. */
  readonly refusal: () => Promise<unknown>;
  readonly host: { readonly uuid: string; readonly name: string };
  readonly weeklySummary: () => Promise<SummaryMail>;
  /** Called with the ID of a target when all its recipients have got a test. */
  readonly onTested?: (target: string) => Promise<void>;
  readonly signal: AbortSignal;
  readonly clock: Clock;
}

/** The notification targets with their secrets. Only changes need the shared storage. */
export class Targets {
  readonly #o: TargetsOptions;

  constructor(options: TargetsOptions) {
    this.#o = options;
  }

  async list(): Promise<NotifyTarget[]> {
    const { objects, refusal } = this.#o;
    await settlesWithin(READ_MS, refusal().then((why) => why ?? objects.all(() => undefined)));
    return [...objects.cached.values()].sort(byName);
  }

  async get(name: string): Promise<NotifyTarget> {
    return (await this.list()).find((target) => target.name === name) ?? notFound(name);
  }

  /** Returns the signing key of a webhook. */
  async add(options: NotifyOptions, by: string, mode: Mode = {}): Promise<string | undefined> {
    const { objects, secrets: { service }, clock } = this.#o;
    const issues = [...issuesOf(options)];
    if (issues.length > 0) throw invalidRequest(issues);
    const { name, password, to = [], severity = "warning", only = [], except = [], ...rest } = options;
    const given = new URL(options.url);
    const { protocol, host, href } = given;
    const format = options.format ?? (isWebhook(options) && !options.heartbeat ? formatAt(given) : undefined);
    const id = crypto.randomUUID(), url = `${protocol}//${host}`;
    const target = {
      // A stored target without these fields gets neither.
      ...!isWebhook(options) && { remind: options.remind ?? DAY_S, summary: options.summary ?? true },
      ...rest,
      ...format && { format },
      name,
      id,
      created: clock(),
      url,
      to,
      severity,
      only,
      except,
    };
    const key = isWebhook(target) ? randomBytes(32).toString("base64") : undefined;
    const secret = key ? JSON.stringify({ url: href, key }) : password;
    if (secret && !service) {
      const why = "webhook keys and passwords need a secured cluster; see virtx cluster secure";
      throw new VirtxError("unimplemented", `Cannot add notification target "${name}": ${why}`);
    }
    // The secret belongs to the ID, so it can never be redirected to another server.
    const store = async (mode: Mode) =>
      secret && await service?.set(NOTIFY_SECRET + id, {}, secret, by, mode);
    await store(DRY_RUN);
    // The object comes first: a crash then leaves a target that fails visibly, not an invisible secret.
    await objects.change(name, (now) => {
      if (now === undefined || now.id === id) return target;
      throw new VirtxError(
        "duplicate",
        msg`Notification target "${name}" already exists; use [virtx notify update]`,
      );
    }, mode);
    if (mode.isDryRun) return undefined;
    await store(mode).catch(async (error) => {
      await objects.change(name, (now) => now?.id === id ? undefined : now);
      throw error;
    });
    return key && !options.heartbeat ? `whsec_${key}` : undefined;
  }

  /**
   * The target keeps its ID, and so its queue and its signing key. But a password belongs to the ID, so a
   * target with another server or login gets a new one: no host can then send the old password there, however
   * old its copy of the secrets is.
   */
  async update(
    name: string,
    { password, ...changes }: NotifyUpdate,
    by: string,
    mode: Mode = {},
  ): Promise<void> {
    const { objects, secrets: { service }, clock } = this.#o;
    const renewed = { id: crypto.randomUUID(), created: clock() };
    let before: NotifyTarget | undefined;
    let id = "";
    const edit = (now: NotifyTarget | undefined): NotifyTarget => {
      if (now?.id === renewed.id) return now;
      if (now === undefined || now.id !== (before ?? now).id) notFound(name);
      before = now;
      const target = updated(now, changes, password);
      const next = hasNewLogin(now, target) ? { ...target, ...renewed } : target;
      id = next.id;
      return next;
    };
    await objects.change(name, edit, { ...mode, ...DRY_RUN });
    if (password && !service) {
      const why = "passwords need a secured cluster; see virtx cluster secure";
      throw new VirtxError("unimplemented", `Cannot change notification target "${name}": ${why}`);
    }
    const store = async (mode: Mode) =>
      password && await service?.set(NOTIFY_SECRET + id, {}, password, by, mode);
    const isRenewed = id === renewed.id;
    await store(isRenewed ? DRY_RUN : mode);
    await objects.change(name, edit, mode);
    if (!isRenewed || mode.isDryRun) return;
    await store({}).catch(async (error) => {
      await objects.change(name, (now) => now?.id === id ? before : now);
      throw error;
    });
    await this.#deleteSecret(before?.id, {});
  }

  async #deleteSecret(id: string | undefined, mode: Mode): Promise<void> {
    const { stored, service } = this.#o.secrets;
    const secret = NOTIFY_SECRET + id;
    await stored?.refresh();
    if (stored?.items.some((item) => item.name === secret)) await service?.delete(secret, true, mode);
  }

  async delete(name: string, mode: Mode = {}): Promise<void> {
    const { objects } = this.#o;
    const { spec, flaw } = await objects.find(name);
    if (spec === undefined && flaw === undefined) notFound(name);
    mode.guard?.check(spec);
    await this.#deleteSecret(spec?.id, mode);
    await objects.change(name, (now) => now?.id === spec?.id ? undefined : now, mode);
  }

  /** Sends a message at once, whatever the filter. Returns the name of this host. */
  async test(name: string, { summary = false } = {}): Promise<string> {
    const { host, clock } = this.#o;
    const target = await this.testable(name, summary);
    const problem = {
      id: crypto.randomUUID(),
      code: "test",
      severity: "info",
      subject: { kind: "cluster", name: "" },
      since: clock(),
      reason: `this is a test of the notification target "${name}"`,
      remedy: "None needed",
      hosts: [host],
    } as const;
    const notices = [{ type: "event", n: 2, time: clock(), problem }] as const;
    const warning = target.heartbeat
      ? await this.sendHeartbeat(target)
      : summary
      ? await this.sendSummary(target)
      : await this.send(target, { notices, dropped: 0 });
    if (warning) throw new VirtxError("conflict", `Not everyone was notified: ${warning}`);
    await this.#o.onTested?.(target.id);
    return host.name;
  }

  /** @throws VirtxError not_found, or invalid if it cannot get a summary */
  async testable(name: string, summary: boolean): Promise<NotifyTarget> {
    const target = await this.get(name);
    if (summary && isWebhook(target)) {
      throw invalidRequest([{ field: "summary", message: "is only for mail" }]);
    }
    return target;
  }

  /** See NotifierOptions.send. */
  async send(target: NotifyTarget, batch: Batch): Promise<string | undefined> {
    const send = isWebhook(target)
      ? (await import("./webhook.ts")).sendWebhook
      : (await import("./mail.ts")).sendMail;
    return await this.#deliver(target, (delivery) => send(target, batch, delivery));
  }

  async sendSummary(target: NotifyTarget): Promise<string | undefined> {
    const { sendMail } = await import("./mail.ts");
    const mail = await this.#o.weeklySummary();
    return await this.#deliver(target, (delivery) => sendMail(target, mail, delivery));
  }

  async sendHeartbeat(target: NotifyTarget): Promise<undefined> {
    const { sendHeartbeat } = await import("./webhook.ts");
    return await this.#deliver(target, (delivery) => sendHeartbeat(target, delivery));
  }

  /** @throws VirtxError conflict, so that clients do not retry on other hosts */
  async #deliver<Warning>(
    target: NotifyTarget,
    send: (delivery: { sender: string; secret: string; signal: AbortSignal }) => Promise<Warning>,
  ): Promise<Warning> {
    const sender = this.#o.host.name;
    const limit = AbortSignal.timeout(SEND_MS), signal = AbortSignal.any([this.#o.signal, limit]);
    try {
      return await send({ sender, signal, secret: hasSecret(target) ? await this.#secret(target) : "" });
    } catch (error) {
      const why = limit.aborted
        ? `no answer within ${SEND_MS / 1_000} s`
        : reasonOf(error).replace(NO_TLS, "it does not speak TLS");
      throw new VirtxError(
        "conflict",
        `Cannot notify "${target.name}" at ${target.url} from ${sender}: ${why}`,
      );
    }
  }

  async #secret({ id }: NotifyTarget): Promise<string> {
    const { stored } = this.#o.secrets;
    const reveal = () => stored?.reveal((items) => items.find(({ name }) => name === NOTIFY_SECRET + id));
    const found = await reveal() ?? await stored?.refresh().then(reveal);
    if (found) return found.value;
    throw new VirtxError("conflict", "its password or key is missing; delete the target, and add it again");
  }
}

function notFound(name: string): never {
  throw new VirtxError("not_found", `There is no notification target "${name}"`);
}

function hasNewLogin(before: NotifyTarget, after: NotifyTarget): boolean {
  return before.user !== after.user || (after.user !== undefined && before.url !== after.url);
}

/** Applies an update, in which an empty text removes a setting. @throws VirtxError invalid */
function updated(
  now: NotifyTarget,
  changes: Omit<NotifyUpdate, "password">,
  password: string | undefined,
): NotifyTarget {
  const merged = Object.entries({ ...now, ...changes }).filter(([, value]) => value !== "");
  const target = Object.fromEntries(merged) as NotifyTarget;
  if (changes.url !== undefined && (isWebhook(now) || isWebhook(target))) {
    throw invalidRequest([{ field: "url", message: "can only change from one mail server to another" }]);
  }
  const { name, url, ca } = target;
  const settings = now.heartbeat ? { heartbeat: now.heartbeat, ...changes, name, url, ca } : target;
  // The stored password is not read for the check.
  const issues = [...issuesOf({ ...settings, password: password ?? (target.user && "stored") })];
  if (changes.heartbeat && !now.heartbeat) issues.push({ field: "heartbeat", message: "needs a new target" });
  if (issues.length > 0) throw invalidRequest(issues);
  const { protocol, host } = new URL(url);
  const result = { ...target, url: `${protocol}//${host}` };
  if (result.user !== undefined && password === undefined && hasNewLogin(now, result)) {
    throw invalidRequest([{ field: "password", message: "must be entered again for a new server or login" }]);
  }
  return result;
}

function* issuesOf(options: NotifyOptions): Generator<FieldIssue> {
  const { to = [], user, password, plaintext, ca } = options;
  const url = URL.parse(options.url);
  if (!url?.hostname || !/^(smtp|http)s?:\/\//i.test(options.url)) {
    return yield {
      field: "url",
      message: "must start with smtp://, smtps://, https:// or http://, and name a host",
    };
  }
  if (url.username || url.password) yield { field: "url", message: "must not contain a user or password" };
  if (ca !== undefined && !isCertificate(ca)) {
    yield { field: "ca", message: "must be a PEM certificate, without its private key" };
  }
  if (isWebhook(options)) {
    const { from, summary, format, severity, only = [], except = [], remind } = options;
    for (const [field, value] of Object.entries({ to: to[0], from, user, password, plaintext, summary })) {
      if (value) yield { field, message: "is only for mail" };
    }
    for (
      const [field, value] of Object.entries({ format, severity, only: only[0], except: except[0], remind })
    ) {
      if (value && options.heartbeat) {
        yield { field, message: "is not for a heartbeat, which gets no notifications" };
      }
    }
    return;
  }
  if (url.pathname.length > 1 || url.search) {
    yield { field: "url", message: "must have only a host and a port" };
  }
  if (options.format !== undefined) yield { field: "format", message: "is only for webhooks" };
  if (options.heartbeat) yield { field: "heartbeat", message: "needs an https:// or http:// URL" };
  if (to.length === 0) yield { field: "to", message: "must name a recipient" };
  if (!user !== !password) yield { field: user ? "password" : "user", message: "is required for a login" };
  if (plaintext && (user || url.protocol === "smtps:")) {
    yield { field: "plaintext", message: "cannot be combined with a login or with smtps://" };
  }
}

function isCertificate(pem: string): boolean {
  try {
    new X509Certificate(pem);
    return !pem.includes("PRIVATE KEY");
  } catch {
    return false;
  }
}
