// SPDX-License-Identifier: GPL-2.0-or-later
import { attribute, type XmlElement } from "./xml/element.ts";
import { isOwnSecret } from "./devices/iscsi.ts";
import { isPoolSecret } from "./network_volumes.ts";

/**
 * Something that libvirt keeps on each host by itself, and that a domain refers to. Secrets have a UUID, or
 * are found by what they are for.
 */
export interface HostObject {
  /** "storage pool", "network filter", "secret", or with its purpose "volume secret", "ceph secret", … */
  readonly kind: string;
  readonly name: string;
}

/** The objects of the host to which `<devices>` refers, each one once. */
export function hostObjects(devices: XmlElement | undefined): readonly HostObject[] {
  const found = devices === undefined ? [] : [...references(devices)];
  return [...new Map(found.map((object) => [`${object.kind} ${object.name}`, object])).values()];
}

function* references(of: XmlElement): Generator<HostObject> {
  for (const inner of of.children) {
    const named = (kind: string, name: string): readonly HostObject[] => {
      const value = attribute(inner, name);
      return value === undefined ? [] : [{ kind, name: value }];
    };
    if (inner.name === "source") yield* named("storage pool", "pool");
    if (inner.name === "filterref") yield* named("network filter", "filter");
    if (inner.name === "encryption") yield* named("secret", "secret"); // of a TPM
    // A host gives its libvirt the secrets of the cluster when they are needed.
    if (inner.name === "secret" && !isOwnSecret(inner) && !isPoolSecret(inner)) {
      const type = attribute(inner, "type") ?? "";
      yield* named("secret", "uuid");
      yield* named(`${type === "passphrase" ? "volume" : type} secret`, "usage");
    }
    yield* references(inner);
  }
}
