// SPDX-License-Identifier: GPL-2.0-or-later
/** Makes requests and objects fit for the audit log: without secrets, and of a limited size. */
import { shownUserData } from "../model/definition/user_data.ts";
import { HIDDEN, isSecretName, shownTagText, shownText } from "../model/secret_values.ts";

/** Field names that are secrets wherever they occur, or whose free text may have one. */
const SECRET_FIELD =
  /^(client_secret|secret|token|key|value|hash|xml|oem|ca|authority|trust|seed|invitation)$|passw|passcode|digest$/i;
const TEXT_MAX = 4_096;
const DEPTH_MAX = 12;

type Values = Readonly<Record<string, unknown>>;

/** An object as it is stored. Long texts and lists are cut if it has more than 32 KiB. */
export function auditedObject(object: unknown): Values | undefined {
  return fitted(object, 32_768);
}

/** The query and body of a request. A definition is left out, since it is read back instead. */
export function auditedParameters(query: object, body: unknown): Values | undefined {
  const { vmdef: _vmdef, dry_run: _dryRun, ...given }: Record<string, unknown> = {
    ...query,
    ...Object(body),
  };
  // The path of a webhook is its password.
  if (typeof given.url === "string") {
    const url = URL.parse(given.url);
    given.url = url?.host ? `${url.protocol}//${url.host}` : given.url && HIDDEN;
  }
  // Keystrokes can spell one. Public SSH keys come with a user.
  if (Array.isArray(given.keys) && given.user === undefined) given.keys = HIDDEN;
  return Object.values(given).some((value) => value !== undefined) ? fitted(given, 2_048) : undefined;
}

function fitted(object: unknown, charactersMax: number): Values | undefined {
  if (typeof object !== "object" || object === null) return undefined;
  for (let limit = TEXT_MAX; limit >= 16; limit /= 2) {
    const values = cleaned(object, limit, []) as Values;
    if (JSON.stringify(values).length <= charactersMax) return values;
  }
  return { omitted: "too large" };
}

/** @param limit of the characters of a text, and twice that of the items of a list */
function cleaned(value: unknown, limit: number, path: readonly string[]): unknown {
  if (typeof value === "string") {
    // A preset has its tags as name=value.
    const text = shownText(path.at(-2) === "custom" ? shownTagText(value) : value);
    return text.length > limit ? `${text.slice(0, limit)}…` : text;
  }
  if (typeof value !== "object" || value === null) return value;
  if (path.length >= DEPTH_MAX) return HIDDEN;
  if (Array.isArray(value)) {
    return value.slice(0, limit / 2).map((item) => cleaned(item, limit, [...path, ""]));
  }
  const isPlainTag = path.includes("custom") && !isSecretName(String(Object(value).name));
  return Object.fromEntries(
    Object.entries(value).map(([key, field]) => {
      const isSecret = field && SECRET_FIELD.test(key) && !(key === "value" && isPlainTag);
      if (key === "user_data" && field) return [key, shownUserData({ user_data: String(field) })];
      if (!isSecret) return [key, cleaned(field, limit, [...path, key])];
      return [key, Array.isArray(field) ? [HIDDEN] : HIDDEN];
    }),
  );
}
