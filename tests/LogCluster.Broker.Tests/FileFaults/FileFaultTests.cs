using System.Runtime.CompilerServices;

namespace LogCluster.Broker.Tests.FileFaults;

/// <summary>
/// Every fault of every kind of file, on real nodes on simulated machines, against <see cref="ExpectedOutcomes"/>. FileFaults.md beside
/// this file is what came of it; LOGCLUSTER_UPDATE_SNAPSHOTS=1 regenerates it: read the difference before you commit it.
/// </summary>
public sealed class FileFaultTests
{
    private static readonly Lazy<FaultyCluster> Alone = new(() => new FaultyCluster(1));
    private static readonly Lazy<FaultyCluster> OfThree = new(() => new FaultyCluster(3));

    [Fact]
    [Trait("Category", "Slow")]
    public void Every_file_fault_costs_what_is_expected_and_no_more()
    {
        var table = new FaultTable();
        foreach (var count in (int[])[1, 3])
        {
            foreach (var moment in Enum.GetValues<FaultMoment>())
            {
                foreach (var kind in FileKind.All)
                {
                    foreach (var fault in Enum.GetValues<FileFault>())
                    {
                        if (FaultRun.Observe((count == 1 ? Alone : OfThree).Value, count, kind, fault, moment) is { } seen)
                        {
                            var expected = ExpectedOutcomes.Of(count, moment, kind.Name, fault);
                            table.Add(count, moment, kind.Name, fault, expected, ExpectedOutcomes.Match(expected, seen));
                        }
                    }
                }
            }
        }

        var text = table.ToString();
        if (Environment.GetEnvironmentVariable("LOGCLUSTER_UPDATE_SNAPSHOTS") == "1")
            File.WriteAllText(TablePath(), text);
        Assert.True(!table.Surprises.Any(), string.Join('\n', table.Surprises));
        Assert.Equal(File.ReadAllText(TablePath()), text);
    }

    private static string TablePath([CallerFilePath] string thisFile = "") =>
        Path.Combine(Path.GetDirectoryName(thisFile)!, "FileFaults.md");
}
