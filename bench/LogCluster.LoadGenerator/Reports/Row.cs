using System.Globalization;

namespace LogCluster.LoadGenerator.Reports;

/// <summary>One metric of the report, with its value in each round.</summary>
/// <param name="Peer">The peer's values in the same rounds; null if the target applies to our own values.</param>
internal sealed record Row(string Name, Target Target, double[] Own, double[]? Peer = null)
{
    /// <summary>The figure that the target applies to: the ratio to the peer, or our own median.</summary>
    public double Result => Median(Own) / (Peer is null ? 1 : Median(Peer));

    /// <summary>The cells: workload, LogCluster, peer, ratio, range of the ratio, target.</summary>
    public string[] PeerCells => [Name, Text(Median(Own)), Text(Median(Peer!)), Verdict, Range, Target.ToString()];

    /// <summary>The cells of a row without a peer: workload, LogCluster, target.</summary>
    public string[] NoPeerCells => [Name, Verdict, Target.ToString()];

    private string Verdict => Target.IsMissedBy(Result) ? $"**{Text(Result)} missed**" : Text(Result);

    private string Range =>
        Own.Zip(Peer!, (own, peer) => own / peer).Order().ToList() is [var least, .., var most] ? $"{Text(least)}–{Text(most)}" : "";

    private static double Median(double[] values) => values.Order().ElementAt(values.Length / 2);

    private static string Text(double value) =>
        double.IsFinite(value)
            ? value.ToString(value < 10 ? "F2" : "N0", CultureInfo.InvariantCulture)
            : throw new InvalidOperationException("A round completed no operation. Use longer rounds (--seconds).");
}

/// <summary>The direction in which a result improves, and the limit that it should reach, if there is one.</summary>
internal sealed record Target(bool IsLowerBetter, double? Limit = null)
{
    public static readonly Target Lower = new(IsLowerBetter: true);
    public static readonly Target Higher = new(IsLowerBetter: false);

    public static Target AtMost(double limit) => new(IsLowerBetter: true, limit);

    public static Target AtLeast(double limit) => new(IsLowerBetter: false, limit);

    public bool IsMissedBy(double result) => IsLowerBetter ? result > Limit : result < Limit;

    public override string ToString() =>
        Limit is null ? "" : string.Create(CultureInfo.InvariantCulture, $"{(IsLowerBetter ? '≤' : '≥')}{Limit}");
}
