// SPDX-License-Identifier: GPL-2.0-or-later
/** The calls of the S3 API that restic does not make: object versions and Object Lock. */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { AwsV4Signer } from "aws4fetch";
import {
  child,
  descend,
  element,
  integer,
  printXml,
  trimmedText,
  type XmlElement,
} from "../../../../domain_xml/xml/element.ts";
import { ifReadable } from "../../../../domain_xml/xml/if_readable.ts";
import { readXml } from "../../../../domain_xml/xml/read.ts";
import { VirtxError } from "../../../../model/error.ts";
import { msg, safe } from "../../../../model/message.ts";
import { callOutside, type OutsideAnswer } from "../../../../posix/outside_call.ts";
import { outsideClient } from "../../../../posix/outside_client.ts";
import type { TargetLogin } from "../../schema/targets.ts";
import { type S3Location, s3Location } from "../restic/login.ts";

/** How many requests may be under way. Their connections are reused, since each object takes a request. */
export const S3_CONNECTIONS = 8;
const TIMEOUT_MS = 30_000;
const ANSWER_MAX_BYTES = 8 << 20;
const NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/";
const COMPLIANCE = "COMPLIANCE";
/** The error codes for a bucket or an object without a lock. */
const NO_LOCK = /^(ObjectLockConfigurationNotFound|NoSuchObjectLockConfiguration)/;

/** A version of an object, or a delete marker. */
export interface ObjectVersion {
  /** Relative to the repository. */
  readonly key: string;
  readonly id: string;
  /** UTC milliseconds on the server's clock, like all times here. */
  readonly modified: number;
  readonly isLatest: boolean;
  readonly isMarker: boolean;
}

/** A bucket's default retention. */
export interface DefaultRetention {
  /** False in governance mode, which a key with the right permission can override. */
  readonly isCompliance: boolean;
  readonly days: number;
}

interface Call {
  /** The name of the S3 action, for messages. */
  readonly action: string;
  readonly key?: string;
  readonly query: Readonly<Record<string, string>>;
  /** Makes it a PUT. */
  readonly body?: string;
}

/** The server has refused a request. */
export class S3Refusal extends VirtxError {
  constructor(action: string, readonly status: number, readonly s3Code: string) {
    super("storage", msg`the server refuses ${safe(action)}: ${s3Code || `status ${status}`}`);
  }
}

/** The part of a bucket that holds one repository. Errors: {@link S3Refusal}, and those of callOutside. */
export class Bucket implements Disposable {
  readonly #login: TargetLogin;
  readonly #location: S3Location;
  readonly #client: Deno.HttpClient;
  readonly #signal: AbortSignal;
  readonly #signingKeys = new Map<string, ArrayBuffer>();
  #region: string | undefined;
  #now = Date.now();

  private constructor(
    login: TargetLogin,
    location: S3Location,
    client: Deno.HttpClient,
    signal: AbortSignal,
  ) {
    this.#login = login;
    this.#location = location;
    this.#client = client;
    this.#signal = signal;
    this.#region = login.region;
  }

  /** @throws VirtxError invalid: the login is not for S3 */
  static async open(login: TargetLogin, signal: AbortSignal): Promise<Bucket> {
    const location = s3Location(login.url);
    const client = await outsideClient(location.origin, login.trust, S3_CONNECTIONS);
    return new Bucket(login, location, client, signal);
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }

  /** The time of the last answer. No lock can be shortened, so a wrong clock here must not set one. */
  get now(): number {
    return this.#now;
  }

  /** As given, or as the server has corrected it. */
  get region(): string | undefined {
    return this.#region;
  }

  /** Whether it has ever kept versions. */
  async isVersioned(): Promise<boolean> {
    const call = { action: "GetBucketVersioning", query: { versioning: "" } };
    return textOf(await this.#read(call, "VersioningConfiguration"), "Status") !== "";
  }

  /** Undefined without Object Lock, or without a default. */
  async defaultRetention(): Promise<DefaultRetention | undefined> {
    const call = { action: "GetObjectLockConfiguration", query: { "object-lock": "" } };
    const root = await this.#read(call, "ObjectLockConfiguration").catch(unlessUnlocked);
    const rule = descend(root, "Rule", "DefaultRetention");
    if (textOf(root, "ObjectLockEnabled") !== "Enabled" || rule === undefined) return undefined;
    const days = integer(textOf(rule, "Days")) || 365 * (integer(textOf(rule, "Years")) ?? 0);
    return { isCompliance: textOf(rule, "Mode") === COMPLIANCE, days };
  }

  /** For each key that begins like this, all of its versions and markers. */
  async *histories(start: string): AsyncGenerator<readonly ObjectVersion[]> {
    const { prefix } = this.#location;
    let markers: Readonly<Record<string, string>> = {};
    let carried: readonly ObjectVersion[] = [];
    while (true) {
      const query = { versions: "", prefix: prefix + start, ...markers };
      const page = await this.#read({ action: "ListObjectVersions", query }, "ListVersionsResult");
      const versions = page.children.filter(({ name }) => name === "Version" || name === "DeleteMarker")
        .map((entry) => versionOf(entry, prefix));
      const byKey = Map.groupBy([...carried, ...versions], ({ key }) => key);
      if (textOf(page, "IsTruncated") !== "true") return yield* byKey.values();
      const nextKey = textOf(page, "NextKeyMarker");
      const nextId = textOf(page, "NextVersionIdMarker");
      const isStuck = nextKey === markers["key-marker"] && nextId === (markers["version-id-marker"] ?? "");
      if (nextKey === "" || isStuck) throw unreadable("ListObjectVersions");
      // The next page may have more versions of the last key. The marker need not be that key: MinIO appends
      // the state of its listing to it.
      const lastKey = lastOf([...byKey.keys()]);
      carried = byKey.get(lastKey) ?? [];
      byKey.delete(lastKey);
      yield* byKey.values();
      markers = { "key-marker": nextKey, ...nextId !== "" && { "version-id-marker": nextId } };
    }
  }

  /** Until when nobody can delete a version. 0 if it has no lock in compliance mode. */
  async lockedUntil({ key, id }: ObjectVersion): Promise<number> {
    const call = { action: "GetObjectRetention", key, query: { retention: "", versionId: id } };
    const root = await this.#read(call, "Retention").catch(unlessUnlocked);
    return textOf(root, "Mode") === COMPLIANCE && Date.parse(textOf(root, "RetainUntilDate")) || 0;
  }

  async lock({ key, id }: ObjectVersion, until: number): Promise<void> {
    const body = printXml(element(
      "Retention",
      { xmlns: NAMESPACE },
      element("Mode", {}, COMPLIANCE),
      element("RetainUntilDate", {}, new Date(until).toISOString()),
    ));
    await this.#call({ action: "PutObjectRetention", key, query: { retention: "", versionId: id }, body });
  }

  async #read(call: Call, rootName: string): Promise<XmlElement> {
    const root = xmlIn(await this.#call(call), rootName);
    if (root === undefined) throw unreadable(call.action);
    return root;
  }

  async #call(call: Call, mayRetry: boolean = true): Promise<OutsideAnswer> {
    const usedRegion = this.#region;
    const answer = await callOutside({
      send: (signal) => this.#send(call, signal),
      isIdempotent: true,
      silenceMs: TIMEOUT_MS,
      maxBytes: ANSWER_MAX_BYTES,
      readsRefusals: true,
      signal: this.#signal,
    });
    this.#now = Date.parse(answer.headers.get("date") ?? "") || Date.now();
    if (answer.ok) return answer;
    const error = xmlIn(answer, "Error");
    // restic finds the region by itself, so a login need not have it.
    const region = answer.headers.get("x-amz-bucket-region") ?? textOf(error, "Region");
    if (mayRetry && /^[\w-]{1,64}$/.test(region) && region !== usedRegion) {
      this.#region = region;
      return await this.#call(call, false);
    }
    throw new S3Refusal(call.action, answer.status, /^\w{0,64}/.exec(textOf(error, "Code"))?.[0] ?? "");
  }

  async #send({ key, query, body }: Call, signal: AbortSignal): Promise<Response> {
    const { origin, bucket, prefix } = this.#location;
    const path = [bucket, ...key === undefined ? [] : (prefix + key).split("/")].map(encodeURIComponent);
    const pairs = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    const { method, url, headers } = await new AwsV4Signer({
      method: body === undefined ? "GET" : "PUT",
      url: `${origin}/${path.join("/")}?${pairs.join("&")}`,
      headers: {
        "x-amz-content-sha256": createHash("sha256").update(body ?? "").digest("hex"),
        ...body !== undefined && { "content-md5": createHash("md5").update(body).digest("base64") },
      },
      accessKeyId: this.#login.user?.trim() ?? "",
      secretAccessKey: this.#login.key?.trim() ?? "",
      service: "s3",
      cache: this.#signingKeys,
      ...this.#region !== undefined && { region: this.#region },
    }).sign();
    const client = this.#client;
    return await fetch(url, { method, headers, body: body ?? null, signal, redirect: "manual", client });
  }
}

function versionOf(entry: XmlElement, prefix: string): ObjectVersion {
  const key = child(entry, "Key")?.text ?? "";
  const modified = Date.parse(textOf(entry, "LastModified"));
  if (!key.startsWith(prefix) || Number.isNaN(modified)) throw unreadable("ListObjectVersions");
  return {
    key: key.slice(prefix.length),
    id: textOf(entry, "VersionId") || "null",
    modified,
    isLatest: textOf(entry, "IsLatest") === "true",
    isMarker: entry.name === "DeleteMarker",
  };
}

/** S3 orders keys by their bytes. Some servers list a page's versions and its markers apart. */
function lastOf(keys: readonly string[]): string {
  return keys.reduce((last, key) => Buffer.compare(Buffer.from(key), Buffer.from(last)) > 0 ? key : last, "");
}

function xmlIn({ bytes }: OutsideAnswer, rootName: string): XmlElement | undefined {
  return ifReadable(() => readXml(new TextDecoder().decode(bytes), rootName));
}

function textOf(parent: XmlElement | undefined, name: string): string {
  return trimmedText(child(parent, name));
}

function unlessUnlocked(error: unknown): undefined {
  if (!(error instanceof S3Refusal && NO_LOCK.test(error.s3Code))) throw error;
}

function unreadable(action: string): VirtxError {
  return new VirtxError("storage", msg`the server's answer to ${safe(action)} cannot be read`);
}
