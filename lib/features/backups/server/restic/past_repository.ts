// SPDX-License-Identifier: GPL-2.0-or-later
/** Lets restic read an S3 repository as it was, through rclone's REST server on loopback. */
import { VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { spawnTool } from "../../../../posix/run_tool.ts";
import { awaitedLater } from "../../../../std/background.ts";
import { settlesWithin } from "../../../../std/timeout.ts";
import type { TargetLogin } from "../../schema/targets.ts";
import { s3Location } from "./login.ts";

const RCLONE = { path: "/usr/bin/rclone", from: "rclone" } as const;
const START_MS = 60_000;
const USER = "virtxd";
const LOG_MAX = 2_000;
const SERVING = /Serving restic REST API on \[?(http:\/\/127\.0\.0\.1:\d+)\//;

/** It is served until it is disposed. */
export interface PastRepository extends AsyncDisposable {
  readonly login: TargetLogin;
}

/**
 * @param asOf UTC milliseconds
 * @param directory a private one for a file
 * @param proxies the variables for rclone's environment
 * @throws VirtxError conflict: rclone is not installed; storage: it does not start
 */
export async function servePast(
  { url, password, user = "", key = "", trust, region = "" }: TargetLogin,
  asOf: number,
  directory: string,
  proxies: Readonly<Record<string, string>>,
): Promise<PastRepository> {
  const { origin, bucket, prefix } = s3Location(url);
  const secret = crypto.randomUUID();
  const trustFile = `${directory}/s3-trust`;
  if (trust) await Deno.writeTextFile(trustFile, trust, { mode: 0o600 });
  const env = {
    ...proxies,
    RCLONE_CONFIG: "/dev/null",
    RCLONE_USER: USER,
    RCLONE_PASS: secret,
    RCLONE_S3_PROVIDER: "Other",
    RCLONE_S3_ENDPOINT: origin,
    RCLONE_S3_ACCESS_KEY_ID: user.trim(),
    RCLONE_S3_SECRET_ACCESS_KEY: key.trim(),
    RCLONE_S3_REGION: region,
    RCLONE_S3_VERSION_AT: new Date(asOf).toISOString(),
    ...trust && { RCLONE_CA_CERT: trustFile },
  };
  // rclone 1.60, which Debian has, finds no earlier version below a prefix. So the prefix goes into the URL,
  // which rules out --stdio. There, however, a last folder "data" would be taken for restic's own.
  const [root, path] = `/${prefix}`.endsWith("/data/") ? [`${bucket}/${prefix}`, ""] : [bucket, prefix];
  const args = ["serve", "restic", "--append-only", "--addr=127.0.0.1:0", `:s3:${root}`];
  const child = spawnTool({ ...RCLONE, env }, args);
  const serving = Promise.withResolvers<void>();
  let log = "";
  let address: string | undefined;
  const readLog = async (): Promise<void> => {
    for await (const chunk of child.stderr.pipeThrough(new TextDecoderStream())) {
      log = (log + chunk).slice(-LOG_MAX);
      address ??= SERVING.exec(log)?.[1];
      if (address) serving.resolve();
    }
  };
  const ended = awaitedLater(Promise.all([child.status, readLog()]));
  const stop = async (): Promise<void> => {
    try {
      child.kill("SIGKILL");
    } catch {
      // It has ended by itself.
    }
    await ended;
  };
  await settlesWithin(START_MS, Promise.race([serving.promise, ended]));
  if (address === undefined) {
    await stop();
    const why = log.trim().split("\n").at(-1) || "it does not answer";
    throw new VirtxError("storage", msg`rclone 1.60 or later is needed, and has not started: ${why}`);
  }
  const folders = path.split("/").map(encodeURIComponent).join("/");
  return {
    login: { url: `rest:${address}/${folders}`, password, user: USER, key: secret },
    [Symbol.asyncDispose]: stop,
  };
}
