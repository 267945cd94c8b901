import { useMutation } from "@tanstack/react-query";
import { type Schemas, api, bodyOf, queries } from "../api";
import { Field, type Fields, fieldsOf } from "../parts/inputs";
import { Failure, Notice } from "../parts/layout";

let providerFailure: Error | null = null;

async function leaveForProvider() {
  sessionStorage.setItem("page", location.href);
  location.assign((await bodyOf(api.POST("/api/session/openid"))).address);
}

/** Takes the code out of the address, and returns to the page from which the login began. */
async function returnFromProvider() {
  const { code, state } = Object.fromEntries(new URLSearchParams(location.search));
  history.replaceState(null, "", sessionStorage.getItem("page") ?? "/");
  if (!code || !state) throw new Error("The SSO provider did not log you in.");
  await bodyOf(api.PUT("/api/session/openid", { body: { code, state } }));
}

/** logctl console prints its token after the #, which no request and no log contains. */
export async function readSession() {
  if (location.pathname === "/login") await returnFromProvider().catch((error) => (providerFailure = error));
  const token = /^#([0-9a-f]{32})$/.exec(location.hash)?.[1];
  if (token) {
    history.replaceState(null, "", location.pathname + location.search);
    await api.POST("/api/session", { body: { user: "", password: token } });
  }
  return bodyOf(api.GET("/api/session"));
}

export function Login({ session: { kind, hasOpenId, cluster } }: { session: Schemas["LoginState"] }) {
  const provider = useMutation({ mutationFn: leaveForProvider });
  const login = useMutation({
    mutationFn: (field: Fields) => bodyOf(api.POST("/api/session", { body: { user: field("user"), password: field("password") } })),
    // Nothing that an earlier user has seen may stay.
    onSuccess: () => queries.resetQueries(),
  });
  return (
    <main className="login">
      <form
        className="card stack"
        onSubmit={(event) => {
          event.preventDefault();
          login.mutate(fieldsOf(event.currentTarget));
        }}
      >
        <h1 className="brand">
          <img src="/icon.svg" alt="" />
          <span>
            {cluster}
            <small>LogCluster</small>
          </span>
        </h1>
        <p className="muted">
          {kind === "Token"
            ? "The token is after the # in the address that logctl console has printed."
            : "Log in as a cluster user. You have the same permissions as in any client."}
        </p>
        {!isSecureContext && <Notice tone="warn">This connection is not encrypted, so others could steal your credentials.</Notice>}
        {kind === "Password" && <Field label="User" name="user" autoComplete="username" required autoFocus />}
        {kind !== "OpenId" && (
          <>
            <Field label={kind} name="password" type="password" autoComplete="current-password" required />
            <Failure error={login.error} />
            <button className="primary" disabled={login.isPending}>
              Log in
            </button>
          </>
        )}
        <Failure error={provider.error ?? providerFailure} />
        {hasOpenId && (
          <button
            type="button"
            className={kind === "OpenId" ? "primary" : ""}
            disabled={provider.isPending}
            onClick={() => provider.mutate()}
          >
            Log in with single sign-on
          </button>
        )}
      </form>
    </main>
  );
}
