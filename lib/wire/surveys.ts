// SPDX-License-Identifier: GPL-2.0-or-later
import { NetType } from "../model/enums.ts";
import { HOST_VMS_MAX, INT32_MAX, PATH_MAX_BYTES, TOLD_TEXT_MAX } from "../model/limits.ts";
import { NEED_MAX, NEEDS_MAX } from "../model/definition/needs.ts";
import { enumeration, Uuid } from "./fields.ts";
import * as z from "./zod.ts";
import { MemoryBudgetSchema } from "./hosts.ts";
import { PART_MAX, PARTS_MAX } from "../domain_xml/checks/hardware_needs.ts";

/** How hosts ask each other for what the placement needs and gossip lacks. */

export const SURVEY_PATH = "/cluster/survey";

/** The most networks, and disks, in one question. Others are not checked. */
export const SURVEYED_MAX = 256;

const Text = z.string().max(TOLD_TEXT_MAX);
const Path = z.string().max(PATH_MAX_BYTES);
const Count = z.int().min(0).max(INT32_MAX);
const Net = z.object({
  name: Text,
  nettype: enumeration("NetType", "What a NIC connects to", NetType),
});
/** See model/definition/needs.ts. */
const Needs = z.array(z.string().max(NEED_MAX)).max(NEEDS_MAX).optional();

/** See model/definition/host_offer.ts. */
const Part = z.string().max(PART_MAX);
const Hardware = z.object({
  arch: Part,
  emulator: Part,
  machine: Part,
  parts: z.array(Part).max(PARTS_MAX).readonly(),
});

export const SurveyQuestionSchema = z.object({
  vms: z.boolean().openapi({ description: "Whether the host is to describe its VMs" }),
  vm: Uuid.optional().openapi({ description: "A VM that it is to describe in any case, if it has it" }),
  nets: z.array(Net).max(SURVEYED_MAX),
  disks: z.array(Path).max(SURVEYED_MAX),
  needs: Needs,
  platform: Needs,
}).openapi("SurveyQuestion");

export const SurveySchema = z.object({
  memory: z.int().openapi({ description: "MiB that are left for VMs at this moment" }),
  hp: z.int().openapi({ description: "The same in hugepages" }),
  memorybudget: MemoryBudgetSchema.optional(),
  nets: z.array(Net).max(SURVEYED_MAX).openapi({ description: "Those of the question that the host has" }),
  disks: z.array(Path).max(SURVEYED_MAX).openapi({ description: "Likewise" }),
  needs: Needs,
  platform: Needs,
  pools: z.array(z.object({ path: Path, usable: z.boolean() })),
  vms: z.array(z.object({
    uuid: Uuid,
    memory: Count,
    hp: z.boolean(),
    dormant: z.boolean().optional().openapi({ description: "It is off, and takes no headroom" }),
    busy: z.boolean().optional().openapi({ description: "A migration would interrupt work on its disks" }),
    vcpus: Count,
    mhz: Count,
    nets: z.array(Net),
    disks: z.array(Path),
    needs: Needs,
    platform: Needs,
    hardware: Hardware.optional(),
    bound: Text.optional().openapi({ description: "What ties it to its host" }),
  })).max(HOST_VMS_MAX),
}).openapi("Survey");

export type SurveyQuestion = z.DataOf<typeof SurveyQuestionSchema>;
export type Survey = z.DataOf<typeof SurveySchema>;
/** What a VM needs, as its host tells. */
export type VmNeeds = Survey["vms"][number];
