// SPDX-License-Identifier: GPL-2.0-or-later
/** Shell lines that act as the owner of the account "ada". They keep her secrets in the files `ada.*`. */

/** Its umlaut is composed, so a login can show that the decomposed spelling matches too. */
export const PASSWORD = "recorded-in-Z\u00fcrich";

/** The command virtx with her login. */
export const ADA = "VIRTX_CONFIG=$PWD/ada/config.toml virtx";

const POST = "curl -sSk --fail-with-body https://virt1:8080";

/**
 * Expands to the code of her authenticator app (RFC 6238).
 * @param stepsAhead 1 for the next code, which a host accepts when the present one is used up
 */
export function passcode(stepsAhead: 0 | 1): string {
  const counter = `printf %016X $(($(date +%s) / 30 + ${stepsAhead})) | basenc -d --base16`;
  const hmac = "openssl dgst -r -sha1 -mac HMAC -macopt hexkey:$(base32 -d ada.seed | basenc --base16)";
  const digits = "printf %06d $(((0x${mac:0x${mac:39:1} * 2:8} & 0x7fffffff) % 1000000))";
  return `$(mac=$(${counter} | ${hmac}); ${digits})`;
}

/** Expands to her n-th recovery code, counted from 1. */
export function recoveryCode(n: number): string {
  return `$(grep -o '\\[.*' ada.enrolled | cut -d'"' -f${2 * n})`;
}

/** Prints the seed that is offered for the invitation in a file. */
export function offerSeed(file: string): string {
  return `${POST}/enrolment/seed --json '{"invitation":"'${invitationIn(file)}'"}'`;
}

function invitationIn(file: string): string {
  return `$(grep -om1 'vxt_\\w*' ${file})`;
}

/** Does what the web UI does with the link in `ada.invited`, and prints the answer. */
export const ENROL = [
  `${offerSeed("ada.invited")} | grep -Po '"seed":"\\K\\w+' > ada.seed`,
  `printf '{"invitation":"%s","password":"%s","seed":"%s","passcode":"%s"}' ` +
  `${invitationIn("ada.invited")} ${PASSWORD} $(cat ada.seed) ${passcode(0)} > enrolment`,
  `${POST}/enrolment --json @enrolment > ada.enrolled`,
  "cat ada.enrolled",
].join(" && ");

/** Logs her in with a passcode or a recovery code. */
export function logIn(code: string, password = PASSWORD): string {
  const fingerprint = "$(grep -om1 -e '--fingerprint [^ ]*' ada.invited)";
  return `echo ${password} | ${ADA} login virt1 ${fingerprint} --user ada --passcode ${code}`;
}
