// SPDX-License-Identifier: GPL-2.0-or-later
import { respondEmpty } from "../../http/respond.ts";
import { respondFile, STRICT_POLICY } from "../browser/files.ts";
import { respondManual } from "../browser/manual.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";

/** xterm.js writes its colours and sizes into style elements. */
const TERMINAL_POLICY = STRICT_POLICY.replace("style-src 'self'", "$& 'unsafe-inline'");

/** Serves the web UI (lib/page) and the manual. Their files have nothing of the cluster. */
export function addPage(endpoints: Endpoints): void {
  endpoints.addFiles({ id: "Page", access: "public", below: "/ui" }, (path, request) => {
    if (path === "") return redirect("/ui/");
    if (path.startsWith("/files/")) return respondFile(request, path.slice("/files/".length));
    // All screens are one document, whose script looks at the path.
    return respondFile(request, "page.html", path.endsWith("/serial") ? TERMINAL_POLICY : STRICT_POLICY);
  });
  endpoints.addFiles(
    { id: "Manual", access: "public", below: "/manual" },
    (path, request) => path === "" ? redirect("/manual/") : respondManual(request, path.slice(1)),
  );
}

function redirect(location: string): Response {
  const response = respondEmpty(302);
  response.headers.set("location", location);
  return response;
}
