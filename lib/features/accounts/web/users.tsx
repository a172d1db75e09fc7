// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { displayName } from "../../../model/access/principal.ts";
import type { InvitedUser, UserAccount } from "../../../model/api.gen.ts";
import { ask } from "../../../page/live/api.ts";
import { call, readTagged } from "../../../page/live/calls.ts";
import { useListed } from "../../../page/live/listed.ts";
import { go } from "../../../page/live/location.ts";
import { cluster } from "../../../page/live/store.ts";
import { confirmed, dateText, showSecret, twoLines } from "../../../page/objects/common.tsx";
import { quotaOffers } from "../../../page/objects/quotas.tsx";
import { reachFields, reachOf, reachValues, reachWords } from "../../../page/objects/memberships.tsx";
import { ROLE_OPTIONS } from "../../../page/objects/scopes.ts";
import { NAME } from "../../../page/objects/values.ts";
import { Ago } from "../../../page/parts/basics.tsx";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { closeDialog } from "../../../page/parts/overlays.tsx";
import { capitalised } from "../../../page/parts/states.tsx";
import { credentialsText } from "../../../model/access/credentials_text.ts";
import { FREE_FAILURES } from "../model/wrong_codes.ts";
import { policyOffers } from "./policy.ts";

const ROLE = { key: "role", label: "Role", options: ROLE_OPTIONS } as const;
const STATES: Readonly<Record<string, string>> = {
  active: "Active",
  invited: "Invited",
  expired: "Invitation expired",
  disabled: "Disabled",
};
const SESSIONS_END = "Within 5 seconds, all hosts end its sessions and close its consoles.";
const SIGNS_OUT = "This signs you out.";

const LOG_OUT_ALL = confirmed("End all sessions", "of all users", {
  call: call("DELETE /login/sessions", {}),
  words: ["user", "logout", "--all"],
  effects: ["Within 5 seconds, everybody with an account is signed out, and can log in again."],
  done: "All sessions have ended.",
});

export const INVITE_USER: Offer = {
  label: "Invite user",
  may: "admin",
  needsSecured: true,
  run: () =>
    showForm({
      title: "Invite a user",
      action: "Invite",
      initial: { name: "", role: "viewer", ...reachValues() },
      fields: (values) => [NAME, ROLE, ...reachFields(values)],
      plan(values) {
        const { name, role } = values;
        const { reach, words, effect } = reachOf(values);
        return {
          call: call("POST /users", { body: { name, role, ...reach } }),
          words: ["user", "invite", name, ...words],
          effects: [`${name} gets the role ${role}.`, effect],
          done: "",
        };
      },
      after: ({ result }) => showInvitation(result),
    }),
};

/** Invites an administrator, and opens the invitation in this browser. */
export function createOwnAccount(existing: readonly UserAccount[]): void {
  const unfinished = existing.filter(({ role, state }) =>
    role === "admin" && ["invited", "expired"].includes(state)
  );
  showForm({
    title: "Create your account",
    action: "Continue",
    initial: { name: "" },
    fields: () => [{ ...NAME, label: "User name", isHalf: false }],
    plan: ({ name }) => ({
      // Whoever has left the setup half-way needs a new invitation.
      ...unfinished.some((user) => user.name === name)
        ? { call: call("POST /users/{name}/reset", { name }), words: ["user", "reset", name] }
        : {
          call: call("POST /users", { body: { name, role: "admin" } }),
          words: ["user", "invite", name, "--role", "admin"],
        },
      effects: [
        `${name} becomes an administrator. Next, you choose a password and pair an authenticator app.`,
      ],
      done: "",
    }),
    after: ({ result }) => go(linkOf(result)),
  });
}

export function Users(): JSX.Element {
  const { value, error } = useListed("GET /users", {});
  const { value: policy } = useListed("GET /login/policy", {});
  return (
    <List
      title="Users"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      id={({ id }) => id}
      empty="No users yet. Invite yourself first, to sign in with a password and a second factor."
      columns={[
        ["Name", ({ name }) => name],
        ["Role", ({ role }) => capitalised(role)],
        ["Scope", reachWords],
        ["State", stateOf],
        ["Last login", ({ last_login }) => last_login ? <Ago time={last_login} /> : "Never"],
      ]}
      actions={[INVITE_USER, ...policy ? policyOffers(policy) : [], { ...LOG_OUT_ALL, isMinor: true }]}
      rowActions={(
        user,
      ) => [
        ...quotaOffers({ token: user.name }, user.scope),
        edit(user),
        user.disabled ? enable(user) : disable(user),
        { ...logOut(user), isMinor: true },
        reset(user),
        remove(user),
      ]}
    />
  );
}

function stateOf({ state, locked, wrong_codes = 0 }: UserAccount): JSX.Element {
  return twoLines(
    locked && state === "active" ? "Locked" : STATES[state] ?? state,
    wrong_codes > FREE_FAILURES && `${wrong_codes} wrong codes in a row`,
  );
}

function linkOf({ invitation }: InvitedUser): string {
  return `${location.origin}/ui/#invite=${invitation}`;
}

function showInvitation(invited: InvitedUser): void {
  const link = linkOf(invited);
  const openHere = (): void => {
    closeDialog();
    go(link);
  };
  showSecret(
    `Invitation for ${invited.name}`,
    link,
    <>
      Give this link to {invited.name}. It works once, until {dateText(invited.expires)}. If it is for you,
      {" "}
      <button type="button" class="link" onClick={openHere}>set up the account now</button>.
    </>,
  );
}

function edit({ id }: UserAccount): Offer {
  const run = async (): Promise<void> => {
    const { value: user, etag } = await readTagged("GET /users/{name}", { name: id });
    showForm({
      title: `Edit user ${user.name}`,
      action: "Save",
      initial: { role: user.role, ...reachValues(user) },
      fields: (values) => [ROLE, ...reachFields(values)],
      plan(values) {
        const { role } = values;
        const { reach, words, effect } = reachOf(values);
        return {
          call: call("PUT /users/{name}", { name: id, body: { role, ...reach, reset_scope: true } }, etag),
          words: ["user", "update", user.name, "--reset-scope", ...words],
          effects: [`${user.name} has the role ${role}.`, effect],
          done: `User ${user.name} was updated.`,
        };
      },
    });
  };
  return { label: "Edit", may: "admin", run };
}

function reset(user: UserAccount): Offer {
  const isEnrolled = user.last_login !== undefined;
  // The session can end before the answer arrives, and then the page no longer knows whose it was.
  const isOwnAccount = isOwn(user);
  const run = (): void =>
    showForm({
      title: `Reset user ${user.name}?`,
      action: "Reset",
      isDangerous: true,
      initial: { keeps: false as boolean },
      fields: () => [
        isEnrolled &&
        { key: "keeps", label: "Keep the second factor", hint: "If only the password is lost" },
      ],
      plan: ({ keeps }) => ({
        call: call("POST /users/{name}/reset", {
          name: user.id,
          query: keeps ? { keep_second_factor: true } : {},
        }),
        words: ["user", "reset", user.name, ...keeps ? ["--keep-second-factor"] : []],
        effects: [
          keeps
            ? "The password and all sessions end."
            : "The password, the second factor and all sessions end.",
          isOwnAccount ? "You set your account up again right away." : "You get a new invitation link.",
        ],
        done: "",
      }),
      // One's own session ends, which would close a dialog with the link.
      after: ({ result }) => isOwnAccount ? go(linkOf(result)) : showInvitation(result),
    });
  return { label: "Reset", may: "admin", isDangerous: true, run };
}

function disable(user: UserAccount): Offer {
  return confirmed("Disable", `user ${user.name}`, {
    call: call("POST /users/{name}/disable", { name: user.id }),
    words: ["user", "disable", user.name],
    effects: [SESSIONS_END, "Nobody can log in to it until it is enabled.", isOwn(user) && SIGNS_OUT],
    done: `User ${user.name} was disabled.`,
  });
}

function enable(user: UserAccount): Offer {
  return confirmed("Enable", `user ${user.name}`, {
    call: call("POST /users/{name}/enable", { name: user.id }),
    words: ["user", "enable", user.name],
    effects: [`${user.name} can log in again, with the role ${user.role}.`],
    done: `User ${user.name} was enabled.`,
  });
}

function logOut(user: UserAccount): Offer {
  return confirmed("End sessions", `of ${user.name}`, {
    call: call("DELETE /users/{name}/sessions", { name: user.id }),
    words: ["user", "logout", user.name],
    effects: [SESSIONS_END, isOwn(user) && SIGNS_OUT],
    done: `The sessions of ${user.name} have ended.`,
  });
}

function remove(user: UserAccount): Offer {
  const run = async (): Promise<void> => {
    const made = credentialsText(await ask("GET /users/{name}/credentials", { name: user.id }));
    showForm({
      title: `Delete user ${user.name}?`,
      action: "Delete",
      isDangerous: true,
      initial: { keep: false as boolean },
      fields: () => [made !== "" && { key: "keep", label: `Keep ${made}` }],
      plan: ({ keep }) => ({
        call: call("DELETE /users/{name}", { name: user.id, query: { revoke: !keep } }),
        words: ["user", "delete", user.name, ...keep ? ["--keep"] : []],
        effects: [
          SESSIONS_END,
          "Its VMs stay.",
          made !== "" && !keep && "Programs that use a revoked token stop working.",
          isOwn(user) && SIGNS_OUT,
        ],
        done: `User ${user.name} was deleted.`,
      }),
    });
  };
  return { label: "Delete", may: "admin", isDangerous: true, run };
}

function isOwn({ name }: UserAccount): boolean {
  return name === displayName(cluster.link.user?.name ?? "");
}
