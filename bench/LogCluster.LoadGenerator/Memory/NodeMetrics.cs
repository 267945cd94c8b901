using System.Globalization;

namespace LogCluster.LoadGenerator.Memory;

/// <summary>The metrics of a node at one moment.</summary>
internal sealed class NodeMetrics(Dictionary<string, double> values)
{
    private static readonly HttpClient Http = new();

    /// <summary>Each kind of failure that the node has counted, as a sentence.</summary>
    public List<string> Failures =>
        [.. Named("logcluster_failures_total").Where(one => one.Value > 0).Select(one => $"{one.Key} is {one.Value}.")];

    /// <summary>The bytes that are taken from all budgets together.</summary>
    public double TakenBytes => Named("logcluster_budget_taken_bytes").Sum(one => one.Value);

    public double this[string name] => values.GetValueOrDefault(name);

    public static async Task<NodeMetrics> ReadAsync(int port) =>
        new(
            (await Http.GetStringAsync(new Uri($"http://127.0.0.1:{port}/metrics")))
                .Split('\n')
                .Where(line => line is [not '#', ..])
                .ToDictionary(line => line[..line.LastIndexOf(' ')], LastNumberOf, StringComparer.Ordinal)
        );

    public static double LastNumberOf(string line) => double.Parse(line[line.LastIndexOf(' ')..], CultureInfo.InvariantCulture);

    /// <summary>The names of the budgets that have been used up since an earlier moment.</summary>
    public string ShortagesSince(NodeMetrics before) =>
        string.Join(
            ", ",
            Named("logcluster_budget_shortages").Where(one => one.Value > before[one.Key]).Select(one => one.Key.Split('"')[1])
        );

    private IEnumerable<KeyValuePair<string, double>> Named(string prefix) =>
        values.Where(one => one.Key.StartsWith(prefix, StringComparison.Ordinal));
}
