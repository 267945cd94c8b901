using LogCluster.Comparison.Brokers;
using LogCluster.Comparison.Responses;

namespace LogCluster.Comparison;

/// <summary>Sends every call to both brokers and compares the responses.</summary>
internal sealed class Comparison(Peer kafka, Peer own, TextWriter? transcript)
{
    /// <summary>
    /// Kafka's broker follows its controller, and loads one partition of the groups after the other. So it may show a change after many
    /// repetitions only.
    /// </summary>
    private const int RepeatsMax = 100;

    private static readonly TimeSpan RepeatDelay = TimeSpan.FromMilliseconds(50);

    public async Task<IReadOnlyList<ComparedCall>> RunAsync(IEnumerable<Call> calls)
    {
        var compared = new List<ComparedCall>();
        foreach (var call in calls)
            compared.Add(await CompareAsync(call));
        return compared;
    }

    private async Task<ComparedCall> CompareAsync(Call call)
    {
        for (var repeat = 0; ; repeat++)
        {
            var expected = await call.Run(kafka);
            var actual = await call.Run(own);
            var different = Different(expected, actual).ToList();
            var open = different.Where(difference => AcceptedDifferences.ReasonFor(call, difference) is null).ToList();
            if (call.Demanded is var (path, value) && actual.Lines.GetValueOrDefault(path) is var found && found != value)
                open.Add(new($"{path} must be {value}", expected.Lines.GetValueOrDefault(path), found));
            if (open.Count > 0 && call.IsRead && repeat < RepeatsMax && !actual.IsClosedConnection)
            {
                await RealTime.PassAsync(RepeatDelay);
                continue;
            }

            Write(call, expected);
            var accepted = different
                .Select(difference => AcceptedDifferences.ReasonFor(call, difference))
                .OfType<string>()
                .Distinct(StringComparer.Ordinal);
            return new ComparedCall(call, open, [.. accepted]);
        }
    }

    private void Write(Call call, ResponseLines response)
    {
        transcript?.WriteLine($"## {call.Api} {call.Version}: {call.Name}");
        foreach (var (path, value) in response.Lines)
            transcript?.WriteLine($"{path} = {value}");
    }

    private static IEnumerable<Difference> Different(ResponseLines expected, ResponseLines actual)
    {
        foreach (var path in expected.Lines.Keys.Union(actual.Lines.Keys, StringComparer.Ordinal))
        {
            var difference = new Difference(path, expected.Lines.GetValueOrDefault(path), actual.Lines.GetValueOrDefault(path));
            if (difference.Kafka != difference.Own)
                yield return difference;
        }
    }
}

/// <summary>The result of one call.</summary>
/// <param name="Differences">The lines that differ without an accepted reason.</param>
/// <param name="Accepted">The reasons of all accepted differences.</param>
internal sealed record ComparedCall(Call Call, IReadOnlyList<Difference> Differences, IReadOnlyList<string> Accepted)
{
    public string Verdict =>
        Differences.Count > 0 ? "DIFFERENT"
        : Accepted.Count > 0 ? "accepted"
        : "equal";
}

/// <summary>A line that differs between two responses; null if a response does not have it.</summary>
internal sealed record Difference(string Path, string? Kafka, string? Own)
{
    private const int ShownMax = 300;

    public override string ToString() => $"{Path}: Kafka {Short(Kafka)}, LogCluster {Short(Own)}";

    private static string Short(string? text) =>
        text is null ? "(absent)"
        : text.Length <= ShownMax ? text
        : text[..ShownMax] + "…";
}
