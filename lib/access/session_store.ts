// SPDX-License-Identifier: GPL-2.0-or-later
import { createCipheriv, createDecipheriv, createHash, randomBytes } from "node:crypto";
import * as z from "zod";
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { replacePrivateFile } from "../posix/private_file.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { Coalescer } from "../std/coalescer.ts";
import { parseIfJson } from "../std/json.ts";
import type { Credential } from "./oidc/code_flow.ts";

const Stored = z.array(
  z.tuple([
    z.string(),
    z.object({ user: z.string(), began: z.number(), used: z.number(), sealed: z.string() }),
  ]),
);

/** Times are UTC milliseconds. The optional fields are only in memory. */
export type Session = z.output<typeof Stored>[number][1] & {
  credential?: Credential | undefined;
  renewal?: { readonly done: Promise<void>; retryAt: number };
};

/** Browser sessions by the hashes of their cookies, the oldest first. */
export class SessionStore extends Map<string, Session> implements AsyncDisposable {
  #saves: Coalescer<void> | undefined;

  /** A damaged file counts as empty. If it cannot be written, sessions still work until a restart. */
  static async open(file: string, log: Logger): Promise<SessionStore> {
    const failed = (error: unknown): undefined =>
      void logFailure(log, "warn", "cannot keep the sessions", error);
    const store = new SessionStore(
      Stored.safeParse(parseIfJson(await readIfAny(file).catch(failed) ?? "")).data,
    );
    store.#saves = new Coalescer(() =>
      replacePrivateFile(file, JSON.stringify(Stored.parse([...store]))).catch(failed)
    );
    return store;
  }

  async save(): Promise<void> {
    await this.#saves?.run();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#saves?.idle();
  }
}

/** Encrypts a credential with the session's cookie, so that the file alone gives no access. */
export function seal(credential: Credential, cookie: string): string {
  const iv = randomBytes(12), cipher = createCipheriv("aes-256-gcm", keyOf(cookie), iv);
  const data = [cipher.update(JSON.stringify(credential)), cipher.final()];
  return Buffer.concat([iv, cipher.getAuthTag(), ...data]).toString("base64");
}

/** Undefined if it is damaged. */
export function unseal(sealed: string, cookie: string): Credential | undefined {
  try {
    const bytes = Buffer.from(sealed, "base64");
    const cipher = createDecipheriv("aes-256-gcm", keyOf(cookie), bytes.subarray(0, 12), {
      authTagLength: 16,
    });
    cipher.setAuthTag(bytes.subarray(12, 28));
    return JSON.parse(Buffer.concat([cipher.update(bytes.subarray(28)), cipher.final()]).toString());
  } catch {
    return undefined;
  }
}

function keyOf(cookie: string): Buffer {
  return createHash("sha256").update(`virtx-session-key-1\n${cookie}`).digest();
}
