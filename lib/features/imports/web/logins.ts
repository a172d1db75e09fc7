// SPDX-License-Identifier: GPL-2.0-or-later
import { call } from "../../../page/live/calls.ts";
import { confirmed } from "../../../page/objects/common.tsx";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import type { Offer } from "../../../page/parts/list.tsx";

export const LOG_IN: Offer = {
  label: "Add vSphere login",
  may: "admin",
  needsSecured: true,
  run: () =>
    showForm({
      title: "Log in to vSphere",
      action: "Log in",
      initial: { url: "", user: "", password: "", fingerprint: "" },
      skipsDryRun: true,
      fields: () => [
        {
          key: "url",
          label: "vCenter or ESXi",
          placeholder: "https://vcenter.example.org",
          isRequired: true,
        },
        { key: "user", label: "User", isRequired: true, isHalf: true },
        { key: "password", label: "Password", type: "password", isRequired: true, isHalf: true },
        {
          key: "fingerprint",
          label: "Fingerprint",
          hint: "The SHA-256 of its certificate. Leave it empty to see the one that the server shows.",
        },
      ],
      plan: ({ url, user, password, fingerprint }) => ({
        call: call("POST /import-logins", {
          body: { url, user, password, fingerprint: fingerprint || undefined },
        }),
        words: ["import", "login", url, ...flags({ user, fingerprint })],
        effects: ["The password is stored as a secret, and only sent to a server with this certificate."],
        done: "The login was stored.",
      }),
    }),
};

export function loggingOut(url: string): Offer {
  return confirmed("Delete", `the login to ${url}`, {
    call: call("DELETE /import-logins", { query: { url } }),
    words: ["import", "logout", url],
    effects: ["Imports from there need it to continue, or to be undone."],
    done: "The login was deleted.",
  });
}
