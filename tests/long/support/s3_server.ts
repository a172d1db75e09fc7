// SPDX-License-Identifier: GPL-2.0-or-later
/** SeaweedFS, and a client for what tests check or do behind the back of virtxd. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { AwsClient } from "aws4fetch";
import { startServer } from "../../../scripts/lab/server.ts";
import { until } from "../../../scripts/lab/until.ts";
import { condaProgram } from "../../../scripts/test/conda.ts";
import { freePort } from "../../support/free_port.ts";
import { TempDir } from "../../support/temp_dir.ts";

const HOST = "127.0.0.1";
export const S3_LOGIN = { user: "backup", key: "secret/key+1" };

export interface StoredVersion {
  readonly key: string;
  readonly id: string;
  readonly isLatest: boolean;
}

export function seaweedProgram(): Promise<string> {
  return condaProgram("seaweedfs", "4.18", "weed");
}

export class S3Server implements AsyncDisposable {
  readonly #client = new AwsClient({
    accessKeyId: S3_LOGIN.user,
    secretAccessKey: S3_LOGIN.key,
    service: "s3",
    retries: 0,
  });

  private constructor(readonly origin: string, private readonly held: AsyncDisposableStack) {}

  /** @param hostname where it serves S3, such as the address of a lab's bridge */
  static async start(hostname: string = HOST): Promise<S3Server> {
    const weed = await seaweedProgram();
    await using held = new AsyncDisposableStack();
    const dir = held.use(await TempDir.create());
    const credentials = [{ accessKey: S3_LOGIN.user, secretKey: S3_LOGIN.key }];
    const identities = [{ name: "backup", credentials, actions: ["Admin", "Read", "Write", "List"] }];
    await Deno.writeTextFile(dir.at("s3.json"), JSON.stringify({ identities }));
    const port = freePort();
    const ports = ["master", "volume", "filer"].flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);
    held.use(
      await startServer([
        weed,
        `-logdir=${dir.at("")}`,
        "server",
        `-dir=${dir.at("")}`,
        `-ip=${HOST}`,
        `-ip.bind=${HOST}`,
        ...[...ports, "s3.port.grpc"].map((name) => `-${name}=${freePort()}`),
        "-master.telemetry=false",
        "-master.volumeSizeLimitMB=64",
        "-volume.max=100",
        "-volume.minFreeSpace=0",
        "-s3",
        `-s3.ip.bind=${hostname}`,
        `-s3.port=${port}`,
        "-s3.port.iceberg=0",
        `-s3.config=${dir.at("s3.json")}`,
      ], { hostname, port }),
    );
    const server = new S3Server(`http://${hostname}:${port}`, held.move());
    await until(
      "the S3 server",
      async () => (await server.send("GET", "")).status === 200 || undefined,
      60_000,
      200,
    );
    return server;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.held.disposeAsync();
  }

  async send(
    method: string,
    path: string,
    body?: string,
    more: Readonly<Record<string, string>> = {},
  ): Promise<{ readonly status: number; readonly text: string }> {
    const headers = {
      ...more,
      ...body && { "content-md5": createHash("md5").update(body).digest("base64") },
    };
    const response = await this.#client.fetch(`${this.origin}/${path.replaceAll("+", "%2B")}`, {
      method,
      headers,
      body: body ?? null,
    });
    return { status: response.status, text: await response.text() };
  }

  async must(...request: Parameters<S3Server["send"]>): Promise<string> {
    const { status, text } = await this.send(...request);
    assert.ok(status < 300, `${request[0]} ${request[1]}: ${status} ${text}`);
    return text;
  }

  async createBucket(name: string, hasLock: boolean): Promise<void> {
    await this.must("PUT", name, undefined, hasLock ? { "x-amz-bucket-object-lock-enabled": "true" } : {});
  }

  async setDefaultRetention(bucket: string, mode: "COMPLIANCE" | "GOVERNANCE", days: number): Promise<void> {
    const rule = `<Rule><DefaultRetention><Mode>${mode}</Mode><Days>${days}</Days></DefaultRetention></Rule>`;
    await this.must(
      "PUT",
      `${bucket}?object-lock`,
      '<ObjectLockConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">' +
        `<ObjectLockEnabled>Enabled</ObjectLockEnabled>${rule}</ObjectLockConfiguration>`,
    );
  }

  /** The first 1,000, without delete markers. */
  async versions(bucket: string): Promise<readonly StoredVersion[]> {
    const listing = await this.must("GET", `${bucket}?versions`);
    return Array.from(listing.matchAll(/<Version>.*?<\/Version>/gs), ([entry]) => ({
      key: field(entry, "Key"),
      id: field(entry, "VersionId"),
      isLatest: field(entry, "IsLatest") === "true",
    }));
  }

  async retainedUntil(bucket: string, { key, id }: StoredVersion): Promise<number> {
    const retention = await this.must("GET", `${bucket}/${key}?retention&versionId=${id}`);
    assert.equal(field(retention, "Mode"), "COMPLIANCE");
    return Date.parse(field(retention, "RetainUntilDate"));
  }
}

function field(xml: string, name: string): string {
  return new RegExp(`<${name}>([^<]*)<`).exec(xml)?.[1] ?? "";
}
