import { useMutation } from "@tanstack/react-query";
import { LockIcon, XIcon } from "lucide-react";
import { type ReactNode, useCallback, useEffect, useRef, useState } from "react";
import { Link } from "wouter";
import { navigate } from "wouter/use-browser-location";
import { type Reply, type Schemas, bodyOf, cachedSession, isReadOnly, queries } from "../api";
import { visible } from "../bytes";
import { type Permission, useDenial } from "../permissions";
import { Table } from "./Table";
import { Field, type Fields, fieldsOf } from "./inputs";
import { Failure, Notice } from "./layout";
import { createPortal } from "react-dom";

const outcomes = new EventTarget();

/** The browser's modal dialog, which keeps the focus, closes on Escape, and returns the focus. */
export function Dialog({
  title,
  isWide,
  onClose,
  children,
}: {
  title: string;
  isWide?: boolean;
  onClose: () => void;
  children: ReactNode;
}) {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  return createPortal(
    <dialog
      ref={dialog}
      aria-label={title}
      className={isWide ? "wide" : ""}
      onClose={(event) => event.target === dialog.current && onClose()}
    >
      <h2>{visible(title)}</h2>
      {children}
      <button className="close" aria-label="Close" onClick={() => dialog.current?.close()}>
        <XIcon size={18} />
      </button>
    </dialog>,
    document.body,
  );
}

type Guard = { requires: Permission[]; children: ReactNode };

/** Shows a lock if the user lacks a permission. The button still opens its dialog, because a touch screen has no tooltips. */
export function GuardedButton({ requires, kind, onClick, children }: Guard & { kind?: string; onClick: () => void }) {
  const denial = useDenial(requires);
  return (
    <button type="button" className={denial ? "locked" : kind} title={denial} onClick={onClick}>
      {denial && <LockIcon size={13} />}
      {children}
    </button>
  );
}

/** A link that is hidden if the user lacks a permission for its target. */
export function GuardedLink({ requires, href, children }: Guard & { href: string }) {
  return !useDenial(requires) && <Link href={href}>{children}</Link>;
}

/** Shows a form, or the permissions that the user lacks for it. */
export function GuardedForm({ requires, children }: Guard) {
  const denial = useDenial(requires);
  return denial ? <Notice tone="plain">{visible(denial)} Ask an administrator for access.</Notice> : children;
}

/**
 * A button that opens a dialog. Its content exists only while it is open, so each preview is fresh. The dialog keeps the content of the
 * click, so a refreshed list cannot point it at another object.
 */
export function Opener({
  label,
  title = label,
  kind,
  onlyReads,
  requires,
  children,
}: {
  label: string;
  title?: string;
  kind?: "primary" | "danger";
  /** Keeps the button in a read-only console. */
  onlyReads?: boolean;
  requires: Permission[];
  children: ReactNode;
}) {
  const [opened, setOpened] = useState<Guard & { title: string }>();
  if (isReadOnly() && !onlyReads) return null;
  return (
    <>
      <GuardedButton requires={requires} kind={kind} onClick={() => setOpened({ title, requires, children })}>
        {label}
      </GuardedButton>
      {opened && (
        <Dialog title={opened.title} onClose={() => setOpened(undefined)}>
          <GuardedForm requires={opened.requires}>{opened.children}</GuardedForm>
        </Dialog>
      )}
    </>
  );
}

export type ChangeProps = {
  verb: string;
  /** For a change that destroys something: the name that the user must type. */
  confirm?: string;
  isReady?: boolean;
  send: (field: Fields) => Reply<Schemas["Outcome"]>;
  /** The page to open afterwards. */
  next?: string;
  /** The preview of a form that only sends a message. Other changes get a plan from the server. */
  preview?: (field: Fields) => Schemas["Difference"];
  /** Runs before the change is sent, and prevents it by returning false. */
  precheck?: () => Promise<boolean>;
  /** Receives the form when it appears, and after each edit. */
  onEdit?: (form: HTMLFormElement) => void;
  children: ReactNode;
};

/** The form in a dialog. After a success it closes the dialog, announces the outcome, and has every view read again. */
export function Change({ verb, confirm, isReady = true, send, next, preview, precheck, onEdit, children }: ChangeProps) {
  const [typed, setTyped] = useState("");
  const [fields, setFields] = useState<Fields>();
  const readFields = useCallback(
    (form: HTMLFormElement | null) => {
      if (!form) return;
      setFields(() => fieldsOf(form));
      onEdit?.(form);
    },
    [onEdit],
  );
  // The button is disabled only in the next render, which a second click can precede.
  const isSent = useRef(false);
  const change = useMutation({
    mutationFn: (form: HTMLFormElement) => bodyOf(send(fieldsOf(form))),
    onSuccess(outcome, form) {
      form.closest("dialog")?.close();
      outcomes.dispatchEvent(new MessageEvent("outcome", { data: outcome }));
      if (next) navigate(next);
      void queries.invalidateQueries();
    },
    onError: () => (isSent.current = false),
  });
  return (
    <form
      className="stack"
      ref={readFields}
      onChange={(event) => readFields(event.currentTarget)}
      onSubmit={async (event) => {
        event.preventDefault();
        if (isSent.current) return;
        const form = event.currentTarget;
        isSent.current = true;
        if (!precheck || (await precheck())) change.mutate(form);
        else isSent.current = false;
      }}
    >
      {children}
      {preview && fields && <Differences rows={[preview(fields)]} />}
      {confirm && <p className="muted">Cluster: {visible(cachedSession()?.cluster ?? "")}</p>}
      {confirm && <Field label={`Type ${confirm} to confirm`} value={typed} onChange={(event) => setTyped(event.target.value)} />}
      <Failure error={change.error} />
      <div className="actions">
        <button type="button" onClick={(event) => event.currentTarget.closest("dialog")?.close()}>
          Back
        </button>
        <button
          className={confirm ? "primary danger" : "primary"}
          disabled={!isReady || change.isPending || typed !== (confirm ?? typed)}
          // The second half of a double click was aimed at the button that opened this dialog.
          onClick={(event) => event.detail > 1 && event.preventDefault()}
        >
          {change.isPending ? "Working…" : verb}
        </button>
      </div>
    </form>
  );
}

export function Differences({ rows }: { rows: Schemas["Difference"][] }) {
  return (
    <Table
      label="Preview"
      rows={rows}
      empty="Nothing would change."
      columns={[
        ["Change", (row) => visible(row.subject), "prose"],
        ["Now", (row) => visible(row.now ?? "–"), "prose"],
        ["After", (row) => <b>{visible(row.after ?? "–")}</b>, "prose"],
      ]}
    />
  );
}

/** Shows the outcome of the last change for a while. As a popover it also lies above an open dialog. */
export function Toast() {
  const [outcome, setOutcome] = useState<Schemas["Outcome"]>();
  useEffect(() => {
    const show = (event: Event) => setOutcome((event as MessageEvent).data);
    outcomes.addEventListener("outcome", show);
    const timer = setTimeout(setOutcome, 8000);
    return () => {
      outcomes.removeEventListener("outcome", show);
      clearTimeout(timer);
    };
  }, [outcome]);
  return (
    <div role="status">
      {outcome && (
        <div key={outcome.text} className="toast" popover="manual" ref={(toast) => toast?.showPopover()}>
          {outcome.text}
        </div>
      )}
    </div>
  );
}
