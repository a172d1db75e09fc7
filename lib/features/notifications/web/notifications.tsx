// SPDX-License-Identifier: GPL-2.0-or-later
import { useProblemsColumn } from "../../../page/parts/object_problems.tsx";
import type { JSX } from "preact";
import type { NotifyTarget } from "../../../model/api.gen.ts";
import { call, readObject } from "../../../page/live/calls.ts";
import { useListed } from "../../../page/live/listed.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import type { FieldProps } from "../../../page/parts/forms.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { confirmed, showSecret, twoLines } from "../../../page/objects/common.tsx";
import { changed, itemsOf, NAME, orNone, parsed } from "../../../page/objects/values.ts";
import { EVENT_CODES, PROBLEM_CODES } from "../../../model/problem_codes.ts";
import { span } from "../../../cli/output/human.ts";
import { parseDuration } from "../../../cli/output/units.ts";
import { DurationField } from "../../../page/widgets/units.tsx";
import { AddressField, type Scheme } from "../../../page/widgets/address.tsx";
import { ChipsField } from "../../../page/widgets/chips.tsx";

const SEVERITIES = { critical: "Critical only", warning: "Warnings and critical", info: "Everything" };

const TYPES = { mail: "Mail", webhook: "Webhook", heartbeat: "Heartbeat" };

const FORMATS = { generic: "Generic JSON", slack: "Slack", teams: "Teams", discord: "Discord", ntfy: "ntfy" };

const MAIL_SERVERS: readonly Scheme[] = [
  { prefix: "smtp://", title: "STARTTLS (port 587)", example: "mail.example.org" },
  { prefix: "smtps://", title: "TLS (port 465)", example: "mail.example.org" },
];

export const SERVER_FIELD = {
  key: "server",
  issue: "url",
  label: "Mail server",
  isRequired: true,
  widget: (props: FieldProps): JSX.Element => (
    <AddressField {...props} menuLabel="Encryption" schemes={MAIL_SERVERS} />
  ),
} as const;
export const SENDER_FIELD = {
  key: "from",
  label: "Sender",
  isHalf: true,
  placeholder: "The first recipient",
} as const;
export const USER_FIELD = { key: "user", label: "User", isHalf: true, placeholder: "Optional" } as const;
export const PLAINTEXT_FIELD = {
  key: "plaintext",
  label: "Send without TLS, to a local relay",
  isAdvanced: true,
} as const;

const CODES_FIELD = {
  isHalf: true,
  hint: "* is a wildcard, as in backup_*",
  widget: ChipsField,
  suggestions: Object.keys({ ...PROBLEM_CODES, ...EVENT_CODES }),
};

const REMIND_FIELD = {
  key: "remind",
  label: "Repeat critical problems every",
  widget: DurationField,
  placeholder: "Never",
} as const;
const SUMMARY_FIELD = { key: "summary", label: "Send a summary each Monday" } as const;
const HEARTBEAT_FIELD = {
  key: "heartbeat",
  label: "Call it every",
  isRequired: true,
  widget: DurationField,
  hint: "For a service such as Healthchecks or Uptime Kuma, which alerts you when the calls end",
} as const;

export const TRUST_FIELD = {
  key: "ca",
  label: "CA certificate",
  rows: 2,
  hint: "The receiver's private CA, or its self-signed certificate",
} as const;

export const ADD_NOTIFICATION: Offer = { label: "Add notification target", may: "admin", run: add };

export function Notifications(): JSX.Element {
  const { value, error } = useListed("GET /notify/targets", {});
  const problems = useProblemsColumn<{ readonly name: string }>(({ name }) => `notify/${name}`);
  return (
    <List
      title="Notification targets"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      empty="Nobody is notified of problems. Add a mail address or a webhook."
      columns={[
        ["Name", ({ name, url }) => twoLines(name, url)],
        [
          "Recipients",
          ({ to, format, heartbeat }) =>
            to.join(", ") || (heartbeat ? "Heartbeat" : format ? FORMATS[format] : "Webhook"),
        ],
        [
          "Sends",
          ({ severity, only, except, remind, summary, heartbeat }) =>
            heartbeat ? `A call every ${span(1_000 * heartbeat)}` : twoLines(
              SEVERITIES[severity],
              [
                ...only,
                ...except.map((code) => `not ${code}`),
                ...remind ? [`reminders every ${span(1_000 * remind)}`] : [],
                ...summary ? ["weekly summary"] : [],
              ].join(", "),
            ),
        ],
        problems,
      ]}
      actions={[ADD_NOTIFICATION]}
      rowActions={({ name, ...settings }) => [
        {
          label: "Edit",
          may: "admin",
          run: () => edit({ name, ...settings }),
        },
        confirmed("Test", name, {
          call: call("POST /notify/targets/{name}/test", { name }),
          words: ["notify", "test", name],
          effects: ["A host sends a test notification."],
          done: `${name} accepted the test notification.`,
        }),
        ...settings.to.length === 0 ? [] : [confirmed("Send summary", `to ${name}`, {
          call: call("POST /notify/targets/{name}/test", { name, query: { summary: true } }),
          words: ["notify", "test", name, "--summary"],
          effects: ["A host mails the summary of the past seven days."],
          done: `${name} accepted the summary.`,
        })],
        confirmed("Delete", `target ${name}`, {
          isDangerous: true,
          call: call("DELETE /notify/targets/{name}", { name }),
          words: ["notify", "delete", name],
          effects: ["It gets no more notifications. Queued ones are discarded."],
          done: `Target ${name} was deleted.`,
        }),
      ]}
    />
  );
}

async function edit({ name }: NotifyTarget): Promise<void> {
  const { spec: target, etag } = await readObject<NotifyTarget>(
    "GET /objects/notify/{name}",
    name,
  );
  if (target.heartbeat) return editHeartbeat({ ...target, name }, etag);
  const isMail = target.to.length > 0;
  const connection = {
    server: target.url,
    user: target.user ?? "",
    from: target.from ?? "",
    plaintext: target.plaintext ?? false,
  };
  const needsPassword = ({ server, user }: typeof connection): boolean =>
    user !== "" && (server !== connection.server || user !== connection.user);
  showForm({
    title: `Edit target ${name}`,
    action: "Save",
    initial: {
      ...connection,
      to: target.to.join(", "),
      password: "",
      format: target.format ?? "generic",
      severity: target.severity,
      only: target.only.join(", "),
      except: target.except.join(", "),
      remind: durationText(target.remind),
      summary: target.summary ?? false,
      ca: target.ca ?? "",
    },
    fields: (values) => [
      isMail && SERVER_FIELD,
      isMail && { key: "to", label: "Recipients", isRequired: true, isHalf: true, widget: ChipsField },
      isMail && SENDER_FIELD,
      isMail && USER_FIELD,
      values.user !== "" && {
        key: "password",
        label: "Password",
        type: "password",
        isHalf: true,
        ...needsPassword(values)
          ? { isRequired: true, hint: "A new server or login needs it again." }
          : { placeholder: "Unchanged" },
      },
      !isMail && { key: "format", label: "Format", options: Object.entries(FORMATS) },
      { key: "severity", label: "Send", options: Object.entries(SEVERITIES) },
      { key: "only", label: "Only these problem codes", ...CODES_FIELD },
      { key: "except", label: "Except these codes", ...CODES_FIELD },
      REMIND_FIELD,
      isMail && SUMMARY_FIELD,
      { ...TRUST_FIELD, isAdvanced: !target.ca },
      isMail && { ...PLAINTEXT_FIELD, isAdvanced: !target.plaintext },
    ],
    plan({ to, password, format, severity, only, except, remind, summary, ca, ...entered }) {
      const { server: url, user, from, plaintext } = changed(connection, entered);
      const seconds = secondsIn("remind", remind);
      const schedule = {
        remind: seconds === (target.remind ?? 0) ? undefined : seconds,
        summary: summary === (target.summary ?? false) ? undefined : summary,
      };
      const same = { severity, ...isMail ? { to: itemsOf(to) } : { format } };
      const body = {
        ...same,
        ...schedule,
        url,
        user,
        from,
        plaintext,
        only: itemsOf(only),
        except: itemsOf(except),
        password: password || undefined,
        ca: changedTrust(target, ca),
      };
      const trust = body.ca ? "CA_FILE" : undefined;
      const others = { only: only || "none", except: except || "none", password: password !== "", trust };
      const connectionFlags = flags({
        url,
        user: user || undefined,
        "no-user": user === "",
        from: orNone(from),
        plaintext,
        "no-plaintext": plaintext === false,
        "no-trust": body.ca === "",
      });
      return {
        call: call("PUT /notify/targets/{name}", { name, body }, etag),
        words: [
          "notify",
          "update",
          name,
          ...flags({ ...same, ...others, ...scheduleFlags(schedule) }),
          ...connectionFlags,
        ],
        effects: [
          needsPassword(entered) || user === ""
            ? "It is sent the problems that are open now, instead of what is queued."
            : "Notifications that are already queued are still sent.",
        ],
        done: `Target ${name} was updated.`,
      };
    },
  });
}

function editHeartbeat(target: NotifyTarget, etag: string | undefined): void {
  const { name } = target;
  showForm({
    title: `Edit target ${name}`,
    action: "Save",
    initial: { heartbeat: durationText(target.heartbeat), ca: target.ca ?? "" },
    fields: () => [HEARTBEAT_FIELD, { ...TRUST_FIELD, isAdvanced: !target.ca }],
    plan({ heartbeat, ca }) {
      const body = { heartbeat: secondsIn("heartbeat", heartbeat), ca: changedTrust(target, ca) };
      return {
        call: call("PUT /notify/targets/{name}", { name, body }, etag),
        words: ["notify", "update", name, ...flags({ heartbeat, trust: body.ca && "CA_FILE" })],
        effects: ["The service has to expect the calls at this interval."],
        done: `Target ${name} was updated.`,
      };
    },
  });
}

/** Undefined if the field is as it was. */
function changedTrust({ ca = "" }: Pick<NotifyTarget, "ca">, entered: string): string | undefined {
  return entered.trim() === ca.trim() ? undefined : entered;
}

/** In the largest unit that is exact, or empty for none. */
function durationText(seconds: number = 0): string {
  const units = [[86_400, "d"], [3_600, "h"], [60, "m"]] as const;
  const [size, unit] = units.find(([size]) => seconds % size === 0) ?? [1, "s"];
  return seconds === 0 ? "" : `${seconds / size}${unit}`;
}

/** 0 if the field is empty. */
function secondsIn(key: string, text: string): number {
  return Math.ceil((parsed({ [key]: text || "0" }, key, (given) => parseDuration(given, "")) ?? 0) / 1_000);
}

function scheduleFlags(
  { remind, summary }: Pick<NotifyTarget, "remind" | "summary">,
): Record<"remind" | "summary", string | undefined> {
  return {
    remind: remind === undefined ? undefined : durationText(remind) || "off",
    summary: summary === undefined ? undefined : summary ? "on" : "off",
  };
}

function add(): void {
  showForm({
    title: "Add a notification target",
    action: "Add target",
    initial: {
      name: "",
      kind: "mail",
      url: "",
      server: "",
      to: "",
      from: "",
      user: "",
      password: "",
      ca: "",
      format: "",
      severity: "warning",
      only: "",
      except: "",
      plaintext: false as boolean,
      remind: "1d",
      remindWebhook: "",
      summary: true as boolean,
      heartbeat: "5m",
    },
    fields({ kind }) {
      const isMail = kind === "mail";
      const codes = { ...CODES_FIELD, isAdvanced: true };
      const type = { key: "kind", label: "Type", isHalf: true, options: Object.entries(TYPES) } as const;
      const trust = { ...TRUST_FIELD, isAdvanced: true };
      if (kind === "heartbeat") {
        return [NAME, type, { key: "url", label: "URL", isRequired: true }, HEARTBEAT_FIELD, trust];
      }
      return [
        NAME,
        type,
        isMail ? SERVER_FIELD : { key: "url", label: "URL", isRequired: true },
        isMail && { key: "to", label: "Recipients", isRequired: true, isHalf: true, widget: ChipsField },
        isMail && SENDER_FIELD,
        isMail && USER_FIELD,
        isMail && { key: "password", label: "Password", type: "password", isHalf: true },
        !isMail &&
        {
          key: "format",
          label: "Format",
          options: [["", "Detect from the URL"], ...Object.entries(FORMATS)],
        },
        { key: "severity", label: "Send", options: Object.entries(SEVERITIES) },
        { key: "only", label: "Only these problem codes", ...codes },
        { key: "except", label: "Except these codes", ...codes },
        { ...REMIND_FIELD, key: isMail ? "remind" : "remindWebhook", issue: "remind", isAdvanced: true },
        isMail && { ...SUMMARY_FIELD, isAdvanced: true },
        trust,
        isMail && PLAINTEXT_FIELD,
      ];
    },
    plan({ name, severity, plaintext, ...v }) {
      const url = v.server || v.url;
      const [from, user, password, ca] = [v.from, v.user, v.password, v.ca].map((text) => text || undefined);
      if (v.kind === "heartbeat") {
        const body = { name, url: v.url, ca, heartbeat: secondsIn("heartbeat", v.heartbeat) };
        return {
          call: call("POST /notify/targets", { body }),
          words: ["notify", "add", name, "URL", ...flags({ heartbeat: v.heartbeat, trust: ca && "CA_FILE" })],
          effects: ["The URL is called for as long as a host can send notifications."],
          done: `Target ${name} was added.`,
        };
      }
      // Only what differs from the defaults, which keeps the equivalent command short.
      const schedule = v.kind === "mail"
        ? {
          remind: v.remind === "1d" ? undefined : secondsIn("remind", v.remind),
          summary: v.summary ? undefined : false,
        }
        : { remind: secondsIn("remindWebhook", v.remindWebhook) || undefined };
      const same = {
        to: itemsOf(v.to),
        from,
        user,
        severity,
        plaintext,
        format: (v.kind === "webhook" && v.format || undefined) as keyof typeof FORMATS | undefined,
        only: itemsOf(v.only),
        except: itemsOf(v.except),
      };
      return {
        call: call("POST /notify/targets", { body: { name, url, password, ca, ...same, ...schedule } }),
        // The URL of a webhook often is its credential.
        words: [
          "notify",
          "add",
          name,
          v.kind === "mail" ? url : "URL",
          ...flags({ ...same, ...scheduleFlags(schedule), trust: ca && "CA_FILE" }),
        ],
        effects: [`Problems, failovers and failed backups are sent to ${v.to || "the webhook"}.`],
        done: `Target ${name} was added.`,
      };
    },
    after: ({ result: { key } }, { name }) =>
      key && showSecret(`Signing key of ${name}`, key, "The receiver can verify each request with it."),
  });
}
