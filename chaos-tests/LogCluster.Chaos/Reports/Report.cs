using System.Net;
using LogCluster.Chaos.Checks;
using LogCluster.Chaos.Histories;
using LogCluster.Chaos.Scenarios;

namespace LogCluster.Chaos.Reports;

/// <summary>
/// Prints a line for each trial and writes <c>report.txt</c> and <c>report.html</c>. It deletes the files of a trial without a violation.
/// Not thread-safe.
/// </summary>
/// <param name="bug">The bug that our nodes have on purpose; empty without one.</param>
internal sealed class Report(string directory, string bug)
{
    private const int FindingsShownMax = 10;

    private const string Styles = """
        <style>
          body { font: 14px/1.45 system-ui, sans-serif; margin: 2em auto; max-width: 1900px; padding: 0 1.5em; color: #1f2430 }
          table { border-collapse: collapse } th, td { padding: .3em .9em .3em 0; text-align: right; border-bottom: 1px solid #e3e6ec }
          th:first-child, td:first-child, td.text { text-align: left } h2 { margin: 2em 0 0 } p { margin: .3em 0 }
          .good { color: #1b7f4b; font-weight: 600 } .bad { color: #c62f2f; font-weight: 600 }
          .side { display: grid; grid-template-columns: repeat(auto-fit, minmax(900px, 1fr)); gap: 1.5em }
          svg { width: 100%; max-width: 1200px; height: auto }
          .legend span { display: inline-block; width: 1em; height: .8em; margin: 0 .3em 0 1.2em }
        </style>
        """;

    private readonly List<string> _lines = [];
    private readonly List<TrialResult> _results = [];

    private sealed record TrialResult(Scenario Scenario, Trial Trial, Figures Figures, IReadOnlyList<Finding> Findings)
    {
        public string Chart { get; set; } = "";

        public bool IsOwn => Trial.Product == "LogCluster";
    }

    public void Skip(Scenario scenario, string reason) => Say($"skipped {scenario.Name}: {reason}");

    /// <summary>Checks the history of a trial.</summary>
    public void Add(Scenario scenario, string path)
    {
        var history = History.Load(path);
        var result = new TrialResult(scenario, history.Trial, Figures.Of(history), Checker.Check(history))
        {
            Chart = TimelineChart.Draw(history),
        };
        Say(
            $"{(result.Findings.Count == 0 ? "passed" : "FAILED")} {scenario.Name} on {result.Trial.Product}, "
                + $"seed {result.Trial.Seed}: {result.Figures}"
        );
        Say($"  {string.Join("; ", history.Of<FaultInjected>().Select(fault => $"{fault.Name}, {fault.Target}"))}");
        foreach (var line in AmqpFigures.Of(history))
            Say($"  {line}");
        if (bug.Length > 0 && result.IsOwn)
            Say($"  the nodes had the bug {bug} on purpose");
        if (history.Of<Interrupted>().Any())
            Say("  the trial was interrupted, so lost writes may not have been counted");
        foreach (var replaced in history.Of<ClientReplaced>())
            Say($"  {replaced.Client} stood still and was replaced, {replaced.AtMs - result.Trial.StartMs} ms after the start");
        foreach (var rule in result.Findings.GroupBy(finding => finding.Rule, StringComparer.Ordinal))
        {
            foreach (var finding in rule.Take(FindingsShownMax))
                Say($"  {finding.Rule}: {finding.Text}");
            if (rule.Count() > FindingsShownMax)
                Say($"  {rule.Key}: {rule.Count() - FindingsShownMax} more");
        }

        if (result.Findings.Count == 0)
            Directory.Delete(Path.GetDirectoryName(path)!, recursive: true);
        else
            Say(
                $"  repeat it with: make chaos SCENARIO={scenario.Name} "
                    + $"SEED={result.Trial.Seed}{(!result.IsOwn ? " KAFKA=yes" : bug.Length > 0 ? $" BUG={bug}" : "")}; "
                    + $"its files are in {Path.GetDirectoryName(path)} until then"
            );

        // A long run would fill the page with charts that look alike.
        foreach (
            var earlier in _results.Where(earlier =>
                earlier.Findings.Count == 0 && earlier.Scenario == scenario && earlier.Trial.Product == result.Trial.Product
            )
        )
            earlier.Chart = "";
        _results.Add(result);
        Write();
    }

    /// <summary>Prints the sums. True if there was a trial, and none found a violation by LogCluster.</summary>
    public bool Complete()
    {
        foreach (var product in _results.GroupBy(result => result.Trial.Product, StringComparer.Ordinal))
        {
            var found = product.SelectMany(result => result.Findings).CountBy(finding => finding.Rule).ToDictionary(StringComparer.Ordinal);
            Say(
                $"{product.Key}: {product.Count()} trials, "
                    + $"{product.Select(result => result.Figures).Aggregate(Figures.None, (sum, one) => sum + one)}"
            );
            Say($"{product.Key}: violations: {string.Join(", ", Checker.Rules.Select(rule => $"{rule} {found.GetValueOrDefault(rule)}"))}");
        }

        Write();
        Console.WriteLine($"The report is in {directory}/report.html");
        return _results.Any(result => result.IsOwn) && _results.Where(result => result.IsOwn).All(result => result.Findings.Count == 0);
    }

    private void Say(string line)
    {
        _lines.Add(line);
        Console.WriteLine(line);
    }

    private void Write()
    {
        File.WriteAllLines(Path.Combine(directory, "report.txt"), _lines);
        var scenarios = _results.GroupBy(result => result.Scenario).ToList();
        File.WriteAllText(
            Path.Combine(directory, "report.html"),
            $"""
            <!doctype html>
            <html lang="en"><meta charset="utf-8"><title>Chaos tests</title>
            {Styles}
            <h1>Chaos tests</h1>
            <table><tr><th>scenario<th><th>trials<th>faults<th>records with acks=all<th>lost with acks=1<th>longest wait<th>violations</tr>
            {string.Concat(
                scenarios.SelectMany(scenario => scenario.GroupBy(result => result.Trial.Product, StringComparer.Ordinal).Select(Row))
            )}
            </table>
            <p class="legend"><span style="background:#f2b84b"></span>fault
            <span style="background:#5b8def"></span>successes per half second
            <span style="background:#c62f2f"></span>a client waits for more than a second
            <span style="background:#333;height:2px;vertical-align:middle"></span>latency, from 1 ms below to 30 s above
            {string.Concat(scenarios.Select(Section))}
            """
        );
    }

    private static string Row(IGrouping<string, TrialResult> product)
    {
        var (figures, violations) = (
            product.Select(result => result.Figures).Aggregate(Figures.None, (sum, one) => sum + one),
            product.Sum(result => result.Findings.Count)
        );
        return $"""
            <tr><td>{product.First().Scenario.Name}<td class="text">{product.Key}<td>{product.Count()}<td>{figures.Faults}
            <td>{figures.Acknowledged:N0}<td>{figures.LeaderOnlyLost:N0}<td>{figures.LongestWaitMs
                / 1000.0:F1} s<td class="{(violations == 0 ? "good" : "bad")}">{violations}</tr>

            """;
    }

    private static string Section(IGrouping<Scenario, TrialResult> scenario) =>
        $"""
            <h2>{scenario.Key.Name}</h2><p>{scenario.Key.Summary}</p><div class="side">
            {string.Concat(scenario.Where(result => result.Chart.Length > 0).Select(Panel))}
            </div>

            """;

    private static string Panel(TrialResult result) =>
        $"""
            <div><p><b>{result.Trial.Product}</b>, seed {result.Trial.Seed}: {result.Figures}</p>
            {string.Concat(
                result.Findings.Take(FindingsShownMax).Select(finding =>
                    $"<p class=\"bad\">{finding.Rule}: {WebUtility.HtmlEncode(finding.Text)}</p>"
                )
            )}{result.Chart}</div>

            """;
}
