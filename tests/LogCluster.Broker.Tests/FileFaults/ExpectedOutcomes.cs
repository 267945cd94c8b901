namespace LogCluster.Broker.Tests.FileFaults;

/// <summary>
/// The one place that says what each fault may cost. Whatever is not named here costs nothing: all records are served and taken. No fault
/// may end a node without a sentence, keep a start from ending, touch another partition, or cost a record that another replica or the file
/// itself still has.
/// </summary>
internal static class ExpectedOutcomes
{
    private const string All = "all records";
    private const string Some = "some records";
    private const string Offline = "offline";
    private const string NoAppends = "all records, no appends";
    private const string Refuses = "refuses to start";

    /// <summary>Stands between two outcomes that are both right.</summary>
    private const string Or = ", or ";

    /// <summary>A flipped bit in an offset or an epoch is corrected. Where the middle of the file is decides what the bit hits.</summary>
    private const string SomeOrAll = $"{Some}{Or}{All}";

    /// <summary>The system refuses something, and the file is as good as before.</summary>
    private static bool IsRefusal(FileFault fault) => fault >= FileFault.Unreadable;

    private static bool KeepsFromOpening(FileFault fault) => fault is FileFault.Unreadable or FileFault.TooManyOpenFiles;

    public static string Of(int count, FaultMoment moment, string kind, FileFault fault)
    {
        if (OfNode(moment, kind, fault, count) is { } node)
            return count > 1 && node == Refuses ? $"{Refuses}; {All}" : node;
        // Other replicas lead, and repair what is missing.
        if (count > 1)
            return All;
        return moment == FaultMoment.Running ? WhileRunning(kind, fault) : AtStart(moment, kind, fault);
    }

    /// <summary>Whose directory it is, the node's votes and its metadata: without them it must not guess. Null for other files.</summary>
    private static string? OfNode(FaultMoment moment, string kind, FileFault fault, int count)
    {
        var isDamaged = kind switch
        {
            "meta.properties" => !IsRefusal(fault),
            "quorum-state" => fault is FileFault.Empty or FileFault.Truncated or FileFault.BitFlipped,
            // Other controllers have the metadata. A lone node detects the loss of flushed records through its log-end file.
            "metadata log" when count > 1 => fault == FileFault.BitFlipped && moment == FaultMoment.AfterStop,
            "metadata log" => !IsRefusal(fault),
            _ => false,
        };
        var isRefused = kind switch
        {
            // The journal may have the only copy of acknowledged records.
            "meta.properties" or "metadata snapshot" or "journal" => KeepsFromOpening(fault),
            "metadata log" => KeepsFromOpening(fault) || fault == FileFault.DiskFull,
            "quorum-state" => IsRefusal(fault),
            _ => false,
        };
        if (moment == FaultMoment.AfterStop && kind == "metadata log" && count > 1 && fault == FileFault.BitFlipped)
            return $"{Refuses}; {All}{Or}{All}";
        // Nothing is lost with a log that the newest snapshot covers.
        if (moment == FaultMoment.AfterStop && kind == "metadata log" && count == 1 && fault is (FileFault.Missing or FileFault.Empty))
            return $"{Refuses}{Or}{All}";
        if (moment != FaultMoment.Running)
            return isDamaged || isRefused ? Refuses : null;
        // A restart reads the damaged batch only if the newest snapshot does not cover it, which depends on where the middle of the log is.
        if (isDamaged && kind == "metadata log" && count == 1)
            return $"{All}{Or}{All}; after a restart {Refuses}";
        return isDamaged && kind != "metadata log" ? $"{All}; after a restart {Refuses}" : null;
    }

    /// <summary>The expected text if one of its outcomes was seen; otherwise the outcome that was seen.</summary>
    public static string Match(string expected, string seen) => expected.Split(Or).Contains(seen, StringComparer.Ordinal) ? expected : seen;

    private static string AtStart(FaultMoment moment, string kind, FileFault fault) =>
        (kind, fault) switch
        {
            ("segment", FileFault.BitFlipped) => SomeOrAll,
            // The rest of the log is served.
            ("segment", not (FileFault.NotRenamable or FileFault.DiskFull)) => Some,
            // Recovery truncates no flushed record, so the log waits for a repair.
            ("last segment", FileFault.Truncated) => Offline,
            ("last segment", FileFault.BitFlipped) when moment == FaultMoment.AfterCrash => Offline,
            ("last segment", FileFault.Missing or FileFault.Empty or FileFault.BitFlipped) => Some,
            ("last segment", FileFault.DiskFull) => NoAppends,
            ("last segment", _) when KeepsFromOpening(fault) => Offline,
            // The file cannot be created again.
            ("transaction index" or "leader-epoch-checkpoint", FileFault.TooManyOpenFiles) => Offline,
            ("offset index" or "time index", FileFault.TooManyOpenFiles) when moment == FaultMoment.AfterCrash => Offline,
            // The epoch that begins with the start must be noted before a record of it.
            ("leader-epoch-checkpoint", FileFault.NotRenamable or FileFault.DiskFull) => NoAppends,
            _ => All,
        };

    private static string WhileRunning(string kind, FileFault fault) =>
        (kind, fault) switch
        {
            ("segment", FileFault.BitFlipped) => SomeOrAll,
            ("segment", FileFault.Missing or FileFault.Empty or FileFault.Truncated) => Some,
            ("segment", _) when KeepsFromOpening(fault) => $"{Some}; after a restart {All}",
            ("last segment", FileFault.Missing) => $"{Some}, no appends; after a restart {Some}",
            ("last segment", FileFault.Empty or FileFault.Truncated or FileFault.BitFlipped) => $"{Some}; after a restart {Offline}",
            ("last segment", FileFault.DiskFull) => $"{NoAppends}; after a restart {All}",
            ("last segment", _) when KeepsFromOpening(fault) => $"{Some}, no appends; after a restart {All}",
            ("journal", FileFault.DiskFull) => $"{NoAppends}; after a restart {All}",
            // The first record of an epoch writes the file.
            ("leader-epoch-checkpoint", FileFault.NotRenamable or FileFault.DiskFull or FileFault.TooManyOpenFiles) =>
                $"{NoAppends}; after a restart {All}",
            _ => All,
        };
}
