// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmScope } from "../model/vm_scope.ts";
import type { Fields } from "../std/fields.ts";
import { fieldsOf } from "./fields.ts";

/** A token, as in TokenList. */
export interface TokenItem {
  readonly id: string;
  /** The name of its user in the log and in operations. */
  readonly name: string;
  readonly role: string;
  /** UTC milliseconds, like `expires`. */
  readonly created: number;
  readonly expires: number;
  /** Who made it. */
  readonly by: string;
  /** The VMs that its user may change. Undefined if there is no limit. */
  readonly scope: VmScope | undefined;
  /** The fingerprint of the client certificate that stands for it. Undefined if it has a text. */
  readonly certificate: string | undefined;
}

/** The properties of a new token. */
export interface TokenRequest extends Pick<TokenItem, "name" | "role" | "expires"> {
  readonly scope?: VmScope | undefined;
  /** A client certificate that is to stand for it, as PEM. */
  readonly certificate?: string | undefined;
}

function readScope(scope: Fields): VmScope {
  const custom = scope.raw("custom") === undefined ? undefined : scope.object("custom");
  const limits = scope.raw("limits") === undefined ? undefined : scope.object("limits");
  return {
    name: scope.textOr("name", undefined),
    custom: custom && { name: custom.text("name"), value: custom.text("value") },
    hosts: scope.textsOr("hosts", undefined),
    limits: limits && {
      vms: limits.numberOr("vms", undefined),
      vcpus: limits.numberOr("vcpus", undefined),
      memory: limits.numberOr("memory", undefined),
      disk: limits.numberOr("disk", undefined),
    },
  };
}

/** Who the server takes this client for. */
export type Whoami = Pick<TokenItem, "name" | "role" | "scope">;

export function readWhoami(fields: Fields): Whoami {
  return {
    name: fields.text("name"),
    role: fields.text("role"),
    scope: fields.raw("scope") === undefined ? undefined : readScope(fields.object("scope")),
  };
}

export function readToken(fields: Fields): TokenItem {
  return {
    id: fields.text("id"),
    ...readWhoami(fields),
    created: fields.number("created"),
    expires: fields.number("expires"),
    by: fields.text("by"),
    certificate: fields.textOr("certificate", undefined),
  };
}

/** A token that was just made, with its text, which the cluster does not store. */
export interface NewToken extends TokenItem {
  /** Undefined if a certificate stands for it. */
  readonly token: string | undefined;
}

export function readNewToken(body: unknown): NewToken {
  const fields = fieldsOf(body, "the new token");
  return { ...readToken(fields), token: fields.textOr("token", undefined) };
}
