// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash, timingSafeEqual } from "node:crypto";
import type { User } from "../model/access/principal.ts";
import { homeOf } from "../model/access/visitor.ts";
import type { StoredToken } from "./signed_list.ts";

const ID_BYTES = 6;
/** Nobody can guess 256 random bits, so a plain SHA-256 is enough to store them. */
const SECRET_BYTES = 32;
const TOKEN = new RegExp(`^vxt_([0-9a-f]{${2 * ID_BYTES}})_[0-9a-f]{${2 * SECRET_BYTES}}$`);

/** A token that was just made. Only its owner knows the text. */
export interface NewToken {
  /** Identifies the token in lists and logs. It is not secret. */
  readonly id: string;
  /** `vxt_<id>_<secret>`. */
  readonly text: string;
  /** See {@link matches}. */
  readonly hash: string;
}

/** See {@link NewToken.id}. */
export function newTokenId(): string {
  return randomHex(ID_BYTES);
}

export function newToken(id: string = newTokenId()): NewToken {
  const text = `vxt_${id}_${randomHex(SECRET_BYTES)}`;
  return { id, text, hash: sha256(text).toString("hex") };
}

/** Returns the id in the text of a token, or undefined if the text is not a token. */
export function idOfToken(text: string): string | undefined {
  return TOKEN.exec(text)?.[1];
}

/** Whether a hash belongs to the text of a token. Takes the same time for all hashes. */
export function matches(text: string, hash: string): boolean {
  return timingSafeEqual(sha256(text), new Uint8Array(Buffer.from(hash, "hex")));
}

/** The name of a token's user. That of an account has its ID, so that a later namesake owns nothing of it. */
export function userNameOf({ id, name, account }: StoredToken): string {
  return account === undefined ? name : `${name}#${id}`;
}

export function toUser(token: StoredToken): User {
  const { id, role, scope, team, account } = token;
  return {
    kind: "user",
    name: userNameOf(token),
    role,
    ...scope && { scope },
    ...team && { team },
    ...homeOf(token) !== undefined && { isVisitor: true },
    login: { token: id, ...account && { epoch: account.epoch } },
  };
}

function sha256(text: string): Buffer {
  return createHash("sha256").update(text).digest();
}

function randomHex(bytes: number): string {
  return crypto.getRandomValues(new Uint8Array(bytes)).toHex();
}
