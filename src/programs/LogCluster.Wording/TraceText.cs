using System.Text;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Search;

namespace LogCluster.Wording;

/// <summary>Builds the event name and description for each step of a record trace.</summary>
public static class TraceText
{
    public static (string Event, string Details) Describe(TraceStep step) =>
        step switch
        {
            TraceStep.Written s => Describe(s, DeadLetter.Of(s.Record), RecordTrace.OriginOf(s.Record)),
            TraceStep.Read { HasPassed: true } s => ("passed", $"by group {s.Group}{Attempts(s.Attempts)}"),
            TraceStep.Read s => (
                "not passed",
                $"by group {s.Group}, "
                    + $"which {(s.Committed is null ? "has no commit there" : $"is at offset {s.Committed}")}{Attempts(s.Attempts)}"
            ),
            TraceStep.Decoded { Value.Json: { } json } s => (
                "decoded",
                $"with schema {s.Value.Schema}: {Excerpt.Of(Encoding.UTF8.GetString(json))}"
            ),
            TraceStep.Decoded s => ("not decoded", $"with schema {s.Value.Schema}: {s.Value.Fault}"),
            TraceStep.Pending s => ("pending", $"{s.State}; it is due at {TimeText.ToIso(s.DueMs)}"),
            _ => ("not checked", ((TraceStep.Unchecked)step).Reason),
        };

    private static (string Event, string Details) Describe(TraceStep.Written step, DeadLetter letter, string? origin)
    {
        if (letter.Writer is not null)
            return (
                "failed",
                $"copy of {origin ?? $"a record of {letter.Topic}"}{(letter.Group is null ? "" : $" for group {letter.Group}")}"
                    + $"{Attempts(letter.Attempts)}: {Excerpt.Of(letter.Message ?? letter.Reason ?? "no reason")}"
            );
        if (origin is not null)
            return (origin == step.Record.HeaderText(QueueHeaders.RedriveOf) ? "redriven" : "delivered", $"from {origin}");
        if (step.Record.Producer is not var (id, epoch, isTransactional))
            return ("written", "by a non-idempotent producer");
        var outcome = step.IsCommitted switch
        {
            true => "is committed",
            false => "was aborted",
            null => "is open, or behind an open one",
        };
        return (
            "written",
            $"by producer {id} in epoch "
                + $"{epoch}{(isTransactional ? $"; its transaction of {step.TransactionalId ?? "an expired id"} {outcome}" : "")}"
        );
    }

    private static string Attempts(long? count) => count > 0 ? $", after {count} attempt{(count == 1 ? "" : "s")}" : "";
}
