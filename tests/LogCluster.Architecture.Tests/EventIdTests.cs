using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

/// <summary>Every event of the log has an id of its own, and all ids stand in one file.</summary>
public sealed partial class EventIdTests
{
    private static readonly List<(string Name, string Id)> Ids =
    [
        .. Constant()
            .Matches(File.ReadAllText(Path.Combine(Repository.Root, "src/foundations/LogCluster.Core/EventIds.cs")))
            .Select(match => (match.Groups["name"].Value, match.Groups["id"].Value)),
    ];

    /// <summary>
    /// The fields of all events. Programs that read JSON lines rely on them, so a new event uses these names where they fit. The names that
    /// every line has, such as Event and Message, cannot be among them.
    /// </summary>
    private static readonly string[] Fields =
    [
        "Broker",
        "Bucket",
        "Bytes",
        "Change",
        "ClusterId",
        "Controller",
        "Controllers",
        "Count",
        "Directory",
        "Domain",
        "Duration",
        "Endpoint",
        "Epoch",
        "Files",
        "First",
        "From",
        "Group",
        "Host",
        "Keys",
        "Last",
        "LastOffset",
        "Latest",
        "Leader",
        "LeftOut",
        "Listener",
        "Listeners",
        "Logger",
        "Missing",
        "Names",
        "NewLevel",
        "Node",
        "Offset",
        "Operation",
        "Partition",
        "Partitions",
        "Principal",
        "Reason",
        "Remaining",
        "Remote",
        "Request",
        "Resource",
        "Role",
        "Topic",
        "Transaction",
        "Unit",
        "Version",
        "Voters",
    ];

    [Fact]
    public void Each_id_is_used_once() => Assert.Equal(Ids.Count, Ids.Select(id => id.Id).Distinct().Count());

    [Fact]
    public void Each_log_method_is_named_after_its_event()
    {
        var events = new List<string>();
        foreach (var file in Repository.Code("src"))
        {
            foreach (var match in LogMethod().Matches(File.ReadAllText(file)).AsEnumerable())
            {
                var name = match.Groups["method"].Value;
                Assert.True(
                    match.Groups["event"].Value == name,
                    $"{file}: Log{name} needs EventId = EventIds.{name}, see src/foundations/LogCluster.Core/EventIds.cs"
                );
                events.Add(name);
            }
        }

        Assert.Equal(Ids.Select(id => id.Name).Order(StringComparer.Ordinal), events.Order(StringComparer.Ordinal));
    }

    [Fact]
    public void Events_have_the_same_fields_for_the_same_things()
    {
        var used = new SortedSet<string>(StringComparer.Ordinal);
        foreach (
            var message in Repository.Code("src").SelectMany(file => Message().Matches(File.ReadAllText(file))).Select(match => match.Value)
        )
        {
            var fields = Field().Matches(message).Select(match => match.Groups["name"].Value).ToList();
            Assert.True(fields.Distinct().Count() == fields.Count, $"{message} has a field twice");
            used.UnionWith(fields);
        }

        Assert.Equal(Fields, used);
    }

    [GeneratedRegex(@"const int (?<name>\w+) = (?<id>\d+);", RegexOptions.ExplicitCapture)]
    private static partial Regex Constant();

    [GeneratedRegex(
        @"\[LoggerMessage\(\s*(EventId = EventIds\.(?<event>\w+))?.*?partial void Log(?<method>\w+)\(",
        RegexOptions.ExplicitCapture | RegexOptions.Singleline
    )]
    private static partial Regex LogMethod();

    [GeneratedRegex(@"(?<=\[LoggerMessage\([^""]*Message =\s+"")([^""\\]|\\.|""\s*\+\s*"")*", RegexOptions.ExplicitCapture)]
    private static partial Regex Message();

    [GeneratedRegex(@"\{(?<name>\w+)\}", RegexOptions.ExplicitCapture)]
    private static partial Regex Field();
}
