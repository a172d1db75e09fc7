// SPDX-License-Identifier: GPL-2.0-or-later
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { damagedKeyProblem } from "../../../model/definition/ssh_key.ts";
import { type ErrorKind, fieldIssue } from "../../../model/error.ts";
import { msg, safe } from "../../../model/message.ts";
import { ADDRESS_SOURCES, type AgentTask } from "../../../model/guest.ts";
import { textProblem } from "../../../model/rules.ts";
import { MessageFieldsSchema } from "../../../wire/message_fields.ts";
import type { Clock } from "../../../std/clock.ts";
import type { VmUseCases } from "../../../vm/interfaces/use_cases.ts";
import { flag, text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { AddressesSchema } from "../../lists/list_addresses.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { GuestFileSystemSchema } from "../../schema/guest_usage.ts";

const FAILURES: readonly ErrorKind[] = ["conflict", "refused", "unavailable", "timeout"];
const NEEDS_AGENT = "qemu-guest-agent must run in the guest.";
const KEYS_MAX = 64;

/** The agent writes these into files and to programs that read lines. */
function line(description: string, max: number) {
  const message = `must be one line of 1 to ${max} characters`;
  return text(description).refine((value) => value !== "" && textProblem(value, max) === undefined, message);
}

const User = line("The name of an account in the guest", 256)
  .refine((name) => !/^-|[:/]/.test(name), 'must not begin with "-", or contain ":" or "/"');

const GuestInfoSchema = z.object({
  noagent: text("Why no agent answers. Missing if one does").optional(),
  noagent_fields: MessageFieldsSchema,
  hostname: text("Empty if unknown, like os and kernel"),
  os: text("The name of its operating system"),
  kernel: text("The release of its kernel"),
  users: z.array(text("Someone who is logged in")),
  filesystems: z.array(GuestFileSystemSchema),
  interfaces: z.array(
    z.object({
      name: text("Its name in the guest, if the agent has reported it"),
      mac: text("MAC address, or empty"),
      addresses: z.array(text("An IP address that is neither loopback nor link-local")),
    }).openapi("GuestInterface"),
  ),
  source: z.enum(ADDRESS_SOURCES).openapi({
    description:
      "Who knows the addresses: the agent, the host's table of neighbours, or libvirt's DHCP server",
  }),
}).openapi("GuestInfo");

const PasswordSchema = z.strictObject({
  user: User,
  password: line("It is neither stored nor logged", 1024).openapi({ format: "password" }),
}).openapi("GuestPassword");

const KeysSchema = z.strictObject({
  user: User,
  keys: z.array(line("A line of authorized_keys", 16_384)).min(1).max(KEYS_MAX),
  remove: flag("Remove the keys instead of adding them").default(false),
}).openapi("GuestKeys");

/**
 * Operations inside running guests. They can be repeated, and are no tracked operations: those would keep a
 * hash of a password.
 */
export function addGuestOperations(
  endpoints: Endpoints,
  { vms, clock }: { readonly vms: VmUseCases; readonly clock: Clock },
): void {
  const task = { access: "operator", method: "post", tag: "VMs", at: "vm", failures: FAILURES } as const;
  const answers = { 204: { description: "Done" } };
  const run = (uuid: string, task: AgentTask) => vms.askAgent(uuid, task).then(() => respondEmpty(204));

  endpoints.add({
    id: "VmGuestGet",
    access: "viewer",
    method: "get",
    path: "/vms/{uuid}/guest",
    tag: "VMs",
    summary: "Ask the guest of a VM",
    description:
      "Asks the agent in the running guest. Without one, the answer has the addresses that the host has " +
      "seen. Whoever controls the guest decides what it reports, so do not trust it.",
    answers: { 200: { description: "The guest", schema: GuestInfoSchema } },
    at: "vm",
    failures: FAILURES,
  }, async ({ uuid }) => respondJson(200, await vms.guest(uuid)));

  endpoints.add({
    ...task,
    id: "VmGuestPassword",
    path: "/vms/{uuid}/guest/password",
    summary: "Set a password in a VM",
    description: NEEDS_AGENT,
    body: { schema: PasswordSchema, example: { user: "root", password: "correct horse" } },
    answers,
    dryRun: ({ uuid, body }) => vms.check.askAgent(uuid, { kind: "password", ...body }),
  }, ({ uuid, body }) => run(uuid, { kind: "password", ...body }));

  endpoints.add({
    ...task,
    id: "VmGuestKeys",
    path: "/vms/{uuid}/guest/sshkeys",
    summary: "Add or remove SSH keys in a VM",
    description: NEEDS_AGENT,
    body: {
      schema: KeysSchema,
      example: {
        user: "root",
        keys: [
          "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA me@example.org",
        ],
      },
      rules: ({ keys, remove }) =>
        keys.flatMap((key) => !remove && damagedKeyProblem(key) || [])
          .map((problem) => (fieldIssue("keys", msg`must be whole keys: ${safe(problem)}`))),
    },
    answers,
    dryRun: ({ uuid, body }) => vms.check.askAgent(uuid, { kind: "sshkeys", ...body }),
  }, ({ uuid, body }) => run(uuid, { kind: "sshkeys", ...body }));

  endpoints.add({
    ...task,
    id: "VmGuestTrim",
    path: "/vms/{uuid}/guest/trim",
    summary: "Trim the file systems of a VM",
    description: `Disks with discard then give their free blocks back to the storage. ${NEEDS_AGENT}`,
    answers,
    dryRun: ({ uuid }) => vms.check.askAgent(uuid, { kind: "trim" }),
  }, ({ uuid }) => run(uuid, { kind: "trim" }));

  endpoints.add({
    id: "HostAddresses",
    access: "viewer",
    method: "get",
    path: "/hosts/{uuid}/addresses",
    tag: "Hosts",
    summary: "List the addresses of the guests of a host",
    description:
      "They are up to a minute old, and as trustworthy as in VmGuestGet. A guest that takes more than two " +
      "seconds is only in a later answer.",
    answers: { 200: { description: "The guests that have an address", schema: AddressesSchema } },
    at: ({ uuid }) => uuid,
    failures: ["unavailable", "timeout"],
  }, async () => respondJson(200, { items: await vms.addresses() }));

  endpoints.add({
    ...task,
    id: "VmGuestTime",
    path: "/vms/{uuid}/guest/time",
    summary: "Set the clock of a VM",
    description: `It gets the time of its host, which it lacks after a long pause. ${NEEDS_AGENT}`,
    answers,
    dryRun: ({ uuid }) => vms.check.askAgent(uuid, { kind: "time", now: clock() }),
  }, ({ uuid }) => run(uuid, { kind: "time", now: clock() }));
}
