// SPDX-License-Identifier: GPL-2.0-or-later
/** What servers that are shared show of each other. */
import { ROLES } from "../../../model/access/principal.ts";
import { SEVERITIES } from "../../../model/problem_codes.ts";
import { flag, int32, int64, text, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { OVERVIEW_PROBLEMS_MAX, OVERVIEW_VMS_MAX, VISITORS_MAX } from "../model/sharing.ts";

/** The remote keeps it in its access list. An SSO user with many groups has the longest. */
const LOGIN_REFERENCE_MAX = 4_096;

export const RoleSchema = z.enum(ROLES);

const Contents = z.object({
  vms: z.array(z.object({
    uuid: Uuid,
    name: text("Its name").max(255),
    host: text("The name of its host").max(255),
    runstate: int32("As in VmList"),
    vcpus: int32("Its vCPUs"),
    memory: int64("MiB").optional(),
  })).max(OVERVIEW_VMS_MAX),
  problems: z.array(z.object({
    code: text("As in ProblemList").max(64),
    severity: z.enum(SEVERITIES),
    subject: text("The name of what has it; empty for the cluster").max(255),
    reason: text("What is wrong").max(1_000),
    since: timestamp("When it was first seen"),
    title: text("The kind of problem in a few words").max(
      255,
    ).optional(),
    kind: text("Of its subject").max(64).optional(),
    group: z.int().optional().describe("Problems of a server that have one cause share this number"),
    muted: flag("Whether it is muted").optional(),
  })).max(OVERVIEW_PROBLEMS_MAX),
  incomplete: text("Why VMs or problems may be missing, or empty").max(1_000),
});
export type Contents = z.DataOf<typeof Contents>;

export const Overview = z.object({
  items: z.array(
    Contents.extend({
      name: text("The name of the remote. For this cluster, that of the host which answers"),
      local: flag("Whether it is this cluster"),
      error: text("Why the remote's VMs and problems are unknown, or empty"),
    }).openapi("ServerOverview"),
  ),
}).openapi("RemoteOverview");

export const ShareList = z.object({
  items: z.array(z.object({ name: text("The name of the remote"), role: RoleSchema })),
}).openapi("RemoteShareList");

export const LoginOptions = z.strictObject({
  vm: Uuid.openapi({ description: "A VM of the remote, whose page the link opens" }).optional(),
}).openapi("RemoteLoginOptions");

export const Login = z.object({
  url: text("A page of the remote's web UI"),
  expires: timestamp("Until when it signs you in, once. 0 if you have to sign in there yourself"),
}).openapi("RemoteLogin");

/** Names a login at a visitor's home. Only that cluster reads it; see server/sharing/home_logins.ts. */
const LoginReference = z.string().max(LOGIN_REFERENCE_MAX);

/** Between clusters: who asks, by the word of their own cluster. */
export const Visitor = z.object({
  person: z.string().min(1).max(256).regex(/^\P{Cc}*$/u, "must not have control characters"),
  role: RoleSchema,
  /** Whether that cluster requires a second factor. */
  isProtected: z.boolean(),
  /** Whether the person has come from the cluster that is asked, and so needs no link. */
  isReturning: z.boolean().optional(),
  login: LoginReference.optional(),
}).openapi("RemoteVisitor");
export type Visitor = z.DataOf<typeof Visitor>;

export const ContentsAnswer = Contents.extend({}).openapi("RemoteContents");

export const LoginAnswer = z.object({
  /** Empty if the host does not know where browsers reach it. */
  origin: z.string().regex(/^(https:\/\/[\w.:[\]-]{1,300})?$/),
  /** Missing if the person has to sign in. */
  code: z.string().regex(/^[0-9a-f]{64}$/).optional(),
  validMs: z.int().min(0).max(3_600_000),
}).openapi("RemoteLoginAnswer");

export const LoginsQuestion = z.object({ logins: z.array(LoginReference).max(VISITORS_MAX) })
  .openapi("RemoteLoginsQuestion");

/** In the order of the question. */
export const LoginsAnswer = z.object({
  verdicts: z.array(z.enum([...ROLES, "ended", "unknown"])).max(VISITORS_MAX),
}).openapi("RemoteLoginsAnswer");

/** Between hosts. */
export const TokenRequest = z.object({
  remote: Uuid,
  person: Visitor.shape.person,
  role: RoleSchema,
  login: Visitor.shape.login,
}).openapi("VisitorTokenRequest");
export const VisitorToken = z.object({ name: z.string(), token: z.string(), expires: z.int() })
  .openapi("VisitorToken");
export type VisitorToken = z.DataOf<typeof VisitorToken>;
