// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { PATH_MAX_BYTES } from "../model/limits.ts";
import type { Tree } from "../posix/tree.ts";
import { Generations } from "./generations.ts";

const Name = z.string().max(100);
const Names = z.array(Name).max(2_000);

const StoredPlatform = z.object({
  arch: Name,
  domainType: Name,
  machines: Names,
  /** Its host-model, and all CPU features that a guest can get. */
  model: Name,
  features: Names,
  /** The CPU models that its libvirt knows, and those that its QEMU can run. */
  known: Names,
  usable: Names,
  /** Its fast AIO modes. */
  aio: Names.optional(),
  /** See model/definition/host_offer.ts. A stored record may lack it. */
  offer: z.object({
    arch: Name,
    emulator: z.string().max(PATH_MAX_BYTES),
    machines: Names.readonly(),
    deprecated: Names.readonly(),
    missing: z.record(Name, Names.readonly()),
  }).optional(),
});

/** What a host can give its guests. */
export type PlatformRecord = z.infer<typeof StoredPlatform>;
export type PlatformRecords = Generations<PlatformRecord>;

/** By the UUIDs of hosts. They are on the shared storage, so that a host also counts while it reboots. */
export function platformRecords(tree: Tree): PlatformRecords {
  return new Generations<PlatformRecord>({
    tree,
    directory: ".virtxd/platforms",
    schema: StoredPlatform,
    called: "the CPU models and machine types of a host",
  });
}
