// SPDX-License-Identifier: GPL-2.0-or-later
import { flag, int32, text, timestamp, Uuid } from "../../../wire/fields.ts";
import { TokenUpdateOptionsSchema } from "../../../wire/token_update.ts";
import {
  fitsRole,
  mayJoinTeam,
  SCOPE_RULE,
  TEAM_RULE,
  TokenCreateOptionsSchema,
} from "../../../wire/tokens.ts";
import * as z from "../../../wire/zod.ts";
import { PASSWORD_MAX_LENGTH, PASSWORD_MIN_LENGTH } from "../model/password_rules.ts";

const { name, role, scope, team } = TokenCreateOptionsSchema.shape;
const { expires: _expires, ...CHANGES } = TokenUpdateOptionsSchema.shape;

const disabled = flag("Nobody can log in to it").optional();
const wrongCodes = (which: string) =>
  int32(`Wrong codes in a row with the right password, ${which}`).optional();
const option = (description: string) => z.enum(["true", "false"]).optional().openapi({ description });

const USER_FIELDS = {
  id: text("Logs and operations name its user NAME#ID. A later account of the same name has another"),
  name: text("The name to log in with"),
  role,
  scope,
  team,
  disabled,
  state: z.enum(["active", "invited", "expired", "disabled"]).openapi({
    description: "invited: the person has not used the invitation yet; expired: it is too late for that",
  }),
  created: timestamp("When it was made"),
  by: text("Who made it"),
  last_login: timestamp("The latest login that this host knows of").optional(),
  wrong_codes: wrongCodes("since the last login"),
  locked: flag("There were so many that only a recovery code or a reset helps").optional(),
};

export const UserSchema = z.object(USER_FIELDS).openapi("UserAccount");
export const UserListSchema = z.object({ items: z.array(UserSchema) }).openapi("UserAccountList");

export const InvitedUserSchema = z.object({
  ...USER_FIELDS,
  invitation: text("It is shown only once. The link is ORIGIN/ui/#invite=INVITATION, at any host"),
  origin: text("Where the answering host serves the web UI, or empty"),
  expires: timestamp("When the invitation expires"),
}).openapi("InvitedUser");

export const UserInviteOptionsSchema = z.strictObject({ name, role, scope, team, disabled }).refine(
  fitsRole,
  SCOPE_RULE,
).refine(mayJoinTeam, TEAM_RULE)
  .openapi("UserInviteOptions");
export const UserUpdateOptionsSchema = z.strictObject({ ...CHANGES, disabled }).openapi("UserUpdateOptions");

export const UserResetQuery = z.strictObject({
  keep_second_factor: option("Only replace the password. The invitation then needs a code of the account"),
});
export const UserDeleteQuery = z.strictObject({
  revoke: option("false: keep the tokens and invitations that its person has made; see UserCredentialList"),
});

const Credential = z.object({
  id: text("The ID of the token, or of the invited account"),
  name: text("Its name"),
  role,
  expires: timestamp("When it expires"),
}).openapi("UserCredential");
export const UserCredentialsSchema = z.object({
  tokens: z.array(Credential),
  invitations: z.array(Credential),
}).openapi("UserCredentials");

const SECOND_FACTOR = flag(
  "Whether browsers are refused API tokens. Programs keep using them, and the links of virtx ui on a host work",
);

const RULES = {
  reauthentication: flag(
    "Whether granting access, and ending other sessions of one's own, needs a login to an account within " +
      "the last five minutes, or root on a host. Otherwise only browsers need a recent login, of any kind",
  ).optional(),
  strict_codes: flag(
    "Whether a TOTP code only works in its own 30 s, and recovery codes end if the record of their use is lost",
  ).optional(),
  sso_second_factor: z.array(z.string().regex(/^[!-~]{1,200}$/, "must be a value of amr or acr")).max(16)
    .readonly().optional().openapi({
      description: "An ID token needs one of these values in its claim amr or acr. Empty: it needs none",
    }),
};

export const LoginPolicySchema = z.object({
  accounts: flag("Whether the cluster has accounts"),
  second_factor: SECOND_FACTOR,
  ...RULES,
}).openapi("LoginPolicy");
export const LoginPolicyOptionsSchema = z.strictObject({ second_factor: SECOND_FACTOR.optional(), ...RULES })
  .openapi("LoginPolicyOptions");

const Invitation = text("From the link").max(128);
const Password = text("The password").max(PASSWORD_MAX_LENGTH);
const NewPassword = text(`At least ${PASSWORD_MIN_LENGTH} characters, and not easy to guess`).max(
  PASSWORD_MAX_LENGTH,
);
const Passcode = text("The code of the authenticator app, or a recovery code. Each works once").max(64);
const Seed = z.string().regex(/^[A-Z2-7]{32}$/, "must have 32 characters of base 32");
const RecoveryCodes = z.array(text("It replaces a TOTP code once")).openapi({
  description: "They are shown only once",
});

export const EnrolmentRequestSchema = z.strictObject({ invitation: Invitation }).openapi("EnrolmentRequest");

export const EnrolmentOfferSchema = z.object({
  name: text("The name of the account"),
  seed: text("A new TOTP seed, in base 32"),
  uri: text("The same as an otpauth: URI, for a QR code"),
  keeps_second_factor: flag("The invitation only replaces the password, so the seed is empty").optional(),
}).openapi("EnrolmentOffer");

export const EnrolmentSchema = z.strictObject({
  invitation: Invitation,
  password: NewPassword,
  seed: Seed.optional().openapi({ description: "From EnrolmentPrepare, unless the account keeps its own" }),
  passcode: text("A code for the seed, to show that the app has it").max(64),
}).openapi("Enrolment");

export const LoginOptionsSchema = z.strictObject({
  name: text("The name of the account").max(64),
  password: Password,
  passcode: Passcode,
}).openapi("LoginOptions");

const LOGIN_FIELDS = {
  token: text("A bearer token for all hosts. A browser passes it to SessionBegin"),
  expires: timestamp("When it expires"),
};

export const LoginSchema = z.object({ ...LOGIN_FIELDS, wrong_codes: wrongCodes("before this login") })
  .openapi("Login");

export const EnrolledSchema = z.object({
  ...LOGIN_FIELDS,
  recovery_codes: RecoveryCodes,
}).openapi("Enrolled");

export const RecoveryCodesSchema = z.object({ recovery_codes: RecoveryCodes }).openapi("RecoveryCodes");

export const FactorsSchema = z.strictObject({ password: Password, passcode: Passcode }).openapi(
  "LoginFactors",
);

export const AuthenticatorChangeSchema = z.strictObject({
  password: Password,
  passcode: Passcode,
  seed: Seed.openapi({ description: "From AccountSeed" }),
  new_passcode: text("A code for that seed, to show that the new app has it").max(64),
}).openapi("AuthenticatorChange");

export const PasswordChangeSchema = z.strictObject({
  password: Password,
  passcode: Passcode,
  new_password: NewPassword,
}).openapi("PasswordChange");

export const OwnAccountSchema = z.object({
  name: text("The name to log in with"),
  recovery_codes: int32("How many recovery codes are left"),
  wrong_codes: wrongCodes("since the last login"),
  sessions: z.array(
    z.object({
      id: text("For AccountSessionEnd"),
      began: timestamp("The time of the login"),
      expires: timestamp("When it expires"),
      host: Uuid.openapi({ description: "The host of the login" }),
      address: text("Where the login came from"),
      client: text("Its User-Agent"),
      wrong_codes: wrongCodes("before this login"),
      current: flag("Whether this request belongs to it"),
    }).openapi("AccountSession"),
  ),
}).openapi("OwnAccount");
