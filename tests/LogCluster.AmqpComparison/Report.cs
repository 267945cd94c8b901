using System.Text.RegularExpressions;

namespace LogCluster.AmqpComparison;

/// <summary>Prints how often each reply was compared, and how the sequences ended.</summary>
internal static partial class Report
{
    public static void Print(List<Result> results)
    {
        var steps = results.SelectMany(result => result.Actual).Where(step => step.Sent != "").ToList();
        var replies = steps.SelectMany(step => Reply().Matches(step.Received)).CountBy(match => match.Value);
        foreach (var (reply, count) in replies.OrderBy(pair => pair.Key, StringComparer.Ordinal))
            Console.WriteLine($"{count, 7} {reply}");
        foreach (var (reason, count) in results.Select(result => result.AcceptedReason).OfType<string>().CountBy(reason => reason))
            Console.WriteLine($"{count, 7} accepted: {reason}");
        Console.WriteLine(
            $"{results.Count} sequences with {steps.Count} steps: {results.Count(result => result.IsEqual)} equal, "
                + $"{results.Count(result => result.AcceptedReason is not null)} with an accepted difference, "
                + $"{results.Count(result => result.IsFailure)} different. "
                + $"RabbitMQ differed from itself in {results.Count(result => result.RabbitVaried)}, which were repeated."
        );
    }

    [GeneratedRegex(@"(?<=^\w\d+ )\S+( code=\d+)?", RegexOptions.Multiline | RegexOptions.ExplicitCapture)]
    private static partial Regex Reply();
}
