namespace LogCluster.Rules;

/// <summary>The size of the offset gap that a log leaves when it is unknown how many records its predecessor had.</summary>
public static class OffsetGaps
{
    /// <summary>Exceeds a day of writes at 10,000 records/s. It fits one empty batch, whose offset delta has 31 bits.</summary>
    public const int Default = 1_000_000_000;
}
