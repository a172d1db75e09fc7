// SPDX-License-Identifier: GPL-2.0-or-later
import { IO_ERROR_POLICIES, type IoErrorPolicy } from "../model/io_error_policy.ts";
import type { Edit } from "./editing.ts";
import { attribute, child, element, namespaceOf, type XmlElement } from "./xml/element.ts";

/** Namespace of `data-errors`, which only virtxd uses. */
const NAMESPACE = "virtxd-errors";

/**
 * The attributes of a disk's `<driver>` for a policy. Only plain disks get them. A CD-ROM is not worth a
 * pause, and a guest that is given a LUN has to see its errors, such as conflicts of reservations.
 * @param device the attribute of the `<disk>`
 */
export function errorAttributes(device: string, policy: IoErrorPolicy | undefined): Record<string, string> {
  const action = policy === "report" ? "report" : "stop";
  return device === "disk" ? { error_policy: action, rerror_policy: action } : {};
}

/** The entry of `<metadata>` that keeps a policy which somebody has chosen. */
export function policyElement(policy: IoErrorPolicy | undefined): XmlElement | undefined {
  return policy && element("data-errors", { xmlns: NAMESPACE, policy });
}

/** The policy of a `<domain>`, or undefined if none was chosen. One of a later version counts as `leave`. */
export function readPolicy(domain: XmlElement): IoErrorPolicy | undefined {
  const entry = entryOf(domain, child(domain, "metadata"));
  return entry && (IO_ERROR_POLICIES.find((known) => known === attribute(entry, "policy")) ?? "leave");
}

/** Gives a new policy to all disks. Without a new one they keep what they have, whoever has set it. */
export function editErrorPolicy({ domain, devices, from, to: { on_io_error: policy } }: Edit): void {
  const fresh = policyElement(policy);
  if (fresh === undefined || policy === from.on_io_error) return;
  const metadata = domain.child("metadata") ?? domain.append(element("metadata"));
  metadata.put(entryOf(domain, metadata), fresh);
  for (const disk of devices.children.filter(({ name }) => name === "disk")) {
    for (
      const [name, value] of Object.entries(errorAttributes(attribute(disk, "device") ?? "disk", policy))
    ) {
      (disk.child("driver") ?? disk.append(element("driver", { name: "qemu" }))).set(name, value);
    }
  }
}

function entryOf<E extends XmlElement>(
  domain: XmlElement,
  metadata: (XmlElement & { readonly children: readonly E[] }) | undefined,
): E | undefined {
  const entries: readonly E[] = metadata?.children ?? [];
  return metadata && entries.find((entry) => namespaceOf(entry, [domain, metadata]).uri === NAMESPACE);
}
