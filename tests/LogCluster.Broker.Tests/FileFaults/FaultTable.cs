using System.Text;

namespace LogCluster.Broker.Tests.FileFaults;

/// <summary>A table of expected and observed outcomes for each fault. Faults with the same outcome share a line.</summary>
internal sealed class FaultTable
{
    private readonly List<(int Count, FaultMoment Moment, string Kind, FileFault Fault, string Expected, string Seen)> _rows = [];

    public void Add(int count, FaultMoment moment, string kind, FileFault fault, string expected, string seen) =>
        _rows.Add((count, moment, kind, fault, expected, seen));

    public IEnumerable<string> Surprises =>
        _rows
            .Where(row => row.Expected != row.Seen)
            .Select(row =>
                $"{Setting(row.Count)}, {Describe(row.Moment)}, {row.Kind}, {Describe(row.Fault)}: expected {row.Expected}, seen {row.Seen}"
            );

    public override string ToString()
    {
        var text = new StringBuilder();
        text.Append(
            "# What a damaged file costs\n\nMade by `FileFaultTests`, which explains how to regenerate it. "
                + "\"All records\" are those that were acknowledged.\n"
        );
        foreach (var section in _rows.GroupBy(row => (row.Count, row.Moment)))
        {
            text.Append(
                $"\n## {Setting(section.Key.Count)}, "
                    + $"{Describe(section.Key.Moment)}\n\n| file | fault | expected | seen |\n|---|---|---|---|\n"
            );
            foreach (var line in section.GroupBy(row => (row.Kind, row.Expected, row.Seen)))
                text.Append(
                    $"| {line.Key.Kind} | {string.Join(", ", line.Select(row => Describe(row.Fault)))} | {line.Key.Expected} | "
                        + $"{line.Key.Seen} |\n"
                );
        }

        return text.ToString();
    }

    private static string Setting(int count) => count == 1 ? "A node alone" : "One node of three";

    private static string Describe(FaultMoment moment) =>
        moment switch
        {
            FaultMoment.AfterStop => "at a start after an orderly stop",
            FaultMoment.AfterCrash => "at a start after a crash",
            _ => "while it runs",
        };

    private static string Describe(FileFault fault) =>
        fault switch
        {
            FileFault.BitFlipped => "one bit flipped",
            FileFault.NotRenamable => "not renamable",
            FileFault.DiskFull => "disk full",
            FileFault.TooManyOpenFiles => "too many open files",
            _ => fault.ToString().ToLowerInvariant(),
        };
}
