// SPDX-License-Identifier: GPL-2.0-or-later
import { SCOPE_FLAGS, TEAM_FLAG } from "../../cli/commands/token.ts";
import type { Argument, Command, Flag } from "../../cli/core/command.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";
import { ROLES } from "../../model/access/principal.ts";

const ofUsers = (name: keyof typeof import("./cli/users.ts")): Command["load"] => async () => ({
  run: (await import("./cli/users.ts"))[name],
});
const ofOwn =
  (name: Exclude<keyof typeof import("./cli/own_account.ts"), "logIn">): Command["load"] => async () => ({
    run: (await import("./cli/own_account.ts"))[name],
  });

const USER: Argument = { name: "user", summary: "The name of the account", kind: "word" };
const ROLE: Flag = { name: "role", value: "<role>", choices: ROLES, summary: "viewer, operator or admin" };
const PASSCODE: Flag = {
  name: "passcode",
  value: "<code>",
  summary: "The code of your authenticator app, or a recovery code",
};
const YES_OR_NO = { value: "<yes|no>", choices: ["yes", "no"] } as const;
const URL_FLAG: Flag = {
  name: "url",
  value: "<url>",
  summary: "Where the person's browser reaches a host, such as https://virt1.example.org:8080",
};

export const ACCOUNTS_CLI: CliFeature = {
  nouns: [{
    name: "user",
    before: "token",
    summary: "Accounts with a password and a second factor",
    commands: [
      {
        path: ["user", "invite"],
        synonyms: ["user create", "user add"],
        derives: { verbs: ["get"], what: "user", missing: "no_such_user" },
        summary: "Create an account, and print a link for its person",
        description: "With the link, the person sets a password and enrols an authenticator app. It works " +
          "once, within three days. Roles, scopes and quotas are those of tokens.",
        arguments: [USER],
        flags: [
          { ...ROLE, summary: "viewer (the default), operator or admin" },
          TEAM_FLAG,
          ...SCOPE_FLAGS,
          URL_FLAG,
        ],
        examples: [
          { command: "virtx user invite ada --role admin", summary: "An administrator" },
          { command: "virtx user invite bob --role operator --team blue", summary: "A member of a team" },
        ],
        load: ofUsers("invite"),
      },
      {
        path: ["user", "list"],
        summary: "List the accounts",
        examples: [{ command: "virtx user list", summary: "With their roles and last logins" }],
        load: ofUsers("list"),
      },
      {
        path: ["user", "update"],
        summary: "Change an account's role, team, scope or quotas",
        description: "Flags that you omit keep their values. Its sessions get the change within 5 s.",
        arguments: [USER],
        flags: [
          ROLE,
          TEAM_FLAG,
          ...SCOPE_FLAGS,
          {
            name: "reset-scope",
            summary: "Remove its team, scope and quotas, except those that you give now",
          },
        ],
        examples: [{ command: "virtx user update bob --team green", summary: "Move it to another team" }],
        load: ofUsers("update"),
      },
      {
        path: ["user", "reset"],
        summary: "Print a new link for a person who has lost the password, the phone or the link",
        description: "The account's password, second factor and sessions end at once. It keeps all else.",
        arguments: [USER],
        flags: [
          { name: "keep-second-factor", summary: "Only replace the password; the link then needs a code" },
          URL_FLAG,
        ],
        examples: [
          { command: "virtx user reset ada", summary: "As root on a host, if no admin can log in" },
          { command: "virtx user reset bob --keep-second-factor", summary: "For a forgotten password" },
        ],
        load: ofUsers("reset"),
      },
      {
        path: ["user", "disable"],
        summary: "Keep a person from logging in, until the account is enabled",
        description: "Within 5 s all hosts end its sessions and close its consoles. It keeps all else.",
        arguments: [USER],
        examples: [{ command: "virtx user disable bob", summary: "During a leave, or on a suspicion" }],
        load: ofUsers("disable"),
      },
      {
        path: ["user", "enable"],
        summary: "Let the person of a disabled account log in again",
        arguments: [USER],
        examples: [{ command: "virtx user enable bob", summary: "With the same password and app" }],
        load: ofUsers("enable"),
      },
      {
        path: ["user", "logout"],
        summary: "End all sessions of a user, or of all users",
        description: "Within 5 s all hosts reject them and close their consoles. A new login works.",
        arguments: [{ ...USER, optional: true }],
        flags: [{ name: "all", summary: "Those of all accounts, including your own" }],
        examples: [{ command: "virtx user logout bob", summary: "After a laptop was lost" }],
        load: ofUsers("logOut"),
      },
      {
        path: ["user", "delete"],
        summary: "Delete an account",
        description: "Within 5 s all hosts end its sessions and close its consoles. Its VMs stay. " +
          "The tokens and open invitations that the person has made end too, and are named.",
        arguments: [USER],
        flags: [
          { name: "keep", summary: "Keep the tokens and invitations that the person has made" },
          { name: "revoke", summary: "End them (default)" },
          { name: "dry-run", summary: "Only show what it would leave or revoke" },
        ],
        examples: [
          { command: "virtx user delete bob --dry-run", summary: "See what depends on the person" },
          { command: "virtx user delete bob", summary: "When somebody leaves" },
        ],
        load: ofUsers("remove"),
      },
      {
        path: ["user", "policy"],
        summary: "Show or set the rules for logins",
        description: "All are off in a new cluster. Rules that you omit stay as they are.",
        flags: [
          {
            name: "second-factor",
            ...YES_OR_NO,
            summary: "Refuse API tokens in browsers; programs keep theirs",
          },
          {
            name: "reauthentication",
            ...YES_OR_NO,
            summary: "Granting access needs a login within the last five minutes, or root on a host",
          },
          { name: "strict-codes", ...YES_OR_NO, summary: "A code only works in its own 30 seconds" },
          {
            name: "sso-second-factor",
            value: "<value|no>",
            repeat: true,
            summary: "An SSO login needs one of these values in its claim amr or acr, such as mfa",
          },
        ],
        examples: [{
          command: "virtx user policy --second-factor yes",
          summary: "Once everybody has an account",
        }],
        load: () => import("./cli/policy.ts"),
      },
      {
        path: ["user", "password"],
        summary: "Change your own password, and end all your sessions",
        description: "Without a terminal, it reads the current and the new password as two lines.",
        flags: [PASSCODE],
        examples: [{ command: "virtx user password", summary: "It asks for the old one, and a code" }],
        load: ofOwn("password"),
      },
      {
        path: ["user", "authenticator"],
        summary: "Enrol a new phone for your own account, and end all your sessions",
        description: "It shows a QR code for the new app. If the old phone is lost, give a recovery code. " +
          "Without a terminal, it reads the password and a new key of 32 characters in base 32 as two lines.",
        flags: [PASSCODE, { name: "new-passcode", value: "<code>", summary: "The code of the new app" }],
        examples: [{
          command: "virtx user authenticator",
          summary: "It asks for the password and two codes",
        }],
        load: ofOwn("authenticator"),
      },
      {
        path: ["user", "recovery-codes"],
        summary: "Print ten new recovery codes for your own account, and end the old ones",
        description: "Without a terminal, it reads the password from standard input.",
        flags: [PASSCODE],
        examples: [{ command: "virtx user recovery-codes", summary: "It asks for the password and a code" }],
        load: ofOwn("recoveryCodes"),
      },
    ],
  }, {
    name: "session",
    before: "token",
    summary: "Your own logins, in browsers and the CLI",
    commands: [
      {
        path: ["session", "list"],
        summary: "List the sessions of your account",
        examples: [{ command: "virtx session list", summary: "Where you are logged in" }],
        load: ofOwn("listSessions"),
      },
      {
        path: ["session", "end"],
        synonyms: ["session delete"],
        summary: "End sessions of your account",
        description: "Within 5 s all hosts reject them and close their consoles.",
        arguments: [{ name: "session", summary: "Their IDs, or all", kind: "word", many: true }],
        examples: [{ command: "virtx session end all", summary: "Also this one" }],
        load: ofOwn("endSessions"),
      },
    ],
  }],
  applyKinds: async () => (await import("./cli/apply.ts")).KINDS,
  loginMethod: async (...args) => await (await import("./cli/own_account.ts")).logIn(...args),
};
