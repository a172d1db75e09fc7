// SPDX-License-Identifier: GPL-2.0-or-later
import { unescape } from "node:querystring";
import { VirtxError } from "../../../../model/error.ts";
import { coded } from "../../../../model/message_codes.ts";
import { type MessageLike, safe } from "../../../../model/message.ts";
import type { TargetLogin } from "../../schema/targets.ts";

/** How restic reaches a repository. Secrets are never arguments, which other users can read. */
export interface ResticAccess {
  readonly env: Readonly<Record<string, string>>;
  readonly args: readonly string[];
  /** The contents of the files that `args` name, by path. */
  readonly files: Readonly<Record<string, string>>;
  /** The file for ssh's errors. restic may exit before it has passed them on. */
  readonly log?: string;
}

/** A repository on an S3 server. */
export interface S3Location {
  readonly origin: string;
  readonly bucket: string;
  /** Empty, or with a slash at its end. */
  readonly prefix: string;
}

const SFTP = /^sftp:(\w[\w.-]*)@(\w[\w.-]*):()\S/;
const SFTP_URL = /^sftp:\/\/(\w[\w.-]*)@(\w[\w.-]*|\[[\da-f:]+\])(?::(\d{1,5}))?\/\S/;
const SSH_OPTIONS = [
  "BatchMode=yes",
  "IdentitiesOnly=yes",
  "StrictHostKeyChecking=yes",
  "ConnectTimeout=30",
  "ServerAliveInterval=60",
];

/**
 * Checks a login. Every run of restic goes through this.
 * @param directory a private one for the files
 * @throws VirtxError invalid
 */
export function resticAccess(
  { url, password, user, key, trust, region }: TargetLogin,
  directory: string,
): ResticAccess {
  const env = { RESTIC_REPOSITORY: url, RESTIC_PASSWORD: password };
  const trustFile = `${directory}/trust`, keyFile = `${directory}/key`;
  if (/\p{Cc}/u.test(url) || url !== url.trim()) {
    refuse("the URL has control characters or surrounding spaces");
  }
  if (url.startsWith("/")) {
    if (user || key || trust) refuse("a directory needs only the password");
    return { env, args: [], files: {} };
  }
  if (url.startsWith("sftp:")) {
    const [, account, host = "", port] = SFTP.exec(url) ?? SFTP_URL.exec(url) ??
      refuse("write sftp:user@host:/path, or sftp://user@host:port//path");
    if (!key?.includes("PRIVATE KEY") || !trust) {
      const needs =
        "SFTP needs a private SSH key (--key-file) and the server's known_hosts line (--trust-file)";
      refuse(coded("sftp_login", needs));
    }
    const options = [...SSH_OPTIONS, `UserKnownHostsFile=${trustFile}`].map((option) => `-o${option}`).join(
      " ",
    );
    const server = `-p ${port || 22} -l ${account} ${host.replace(/[[\]]/g, "")}`;
    const log = `${directory}/log`;
    const args = ["-o", `sftp.command=ssh -F none -E ${log} -i ${keyFile} ${options} ${server} -s sftp`];
    return { env, args, log, files: { [keyFile]: lines(key), [trustFile]: lines(trust), [log]: "" } };
  }
  const [, kind, address = ""] = /^(s3|rest):(https?:\/\/[^/\s]\S*)$/.exec(url) ?? [];
  const server = URL.parse(address) ??
    refuse("write s3:https://host/bucket, sftp:user@host:/path, rest:https://host/path, or an absolute path");
  if (server.username || server.password) refuse("give credentials by --user and --key-file, not in the URL");
  const tls = trust
    ? { args: ["--cacert", trustFile], files: { [trustFile]: lines(trust) } }
    : { args: [], files: {} };
  if (kind === "rest") {
    if (!user !== !key) refuse("a REST login needs both --user and --key-file");
    [server.username, server.password] = [encodeURIComponent(user ?? ""), encodeURIComponent(key ?? "")];
    return { ...tls, env: { ...env, RESTIC_REPOSITORY: `rest:${server.href}` } };
  }
  if (server.pathname === "/") refuse("the URL names no bucket");
  // Without both, restic would ask the cloud's metadata service for the host's own credentials.
  if (!user?.trim() || !key?.trim()) {
    refuse(coded("s3_login", "S3 needs an access key ID (--user) and a secret key (--key-file)"));
  }
  const s3 = {
    AWS_ACCESS_KEY_ID: user.trim(),
    AWS_SECRET_ACCESS_KEY: key.trim(),
    AWS_DEFAULT_REGION: region ?? "",
  };
  return { ...tls, env: { ...env, ...s3 } };
}

/** Splits a URL as restic does. @throws VirtxError invalid */
export function s3Location(url: string): S3Location {
  const server = url.startsWith("s3:http") ? URL.parse(url.slice("s3:".length)) : null;
  if (server === null) refuse("only an S3 target has Object Lock and earlier versions");
  const [bucket, ...folders] = unescape(server.pathname).split("/").filter(Boolean);
  if (bucket === undefined) refuse("the URL names no bucket");
  return { origin: server.origin, bucket, prefix: folders.map((folder) => `${folder}/`).join("") };
}

/** OpenSSH rejects a key with CRLF, or without the last newline. */
function lines(text: string): string {
  return `${text.trim().replace(/\r\n?/g, "\n")}\n`;
}

function refuse(why: MessageLike): never {
  throw new VirtxError("invalid", safe(why));
}
