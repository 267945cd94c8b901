namespace LogCluster.Cli.Offline;

/// <summary>Collects the counts and findings of one verification run.</summary>
internal sealed class VerifyReport(Action<long> progress)
{
    /// <summary>The most findings for one file. Damage often continues for long stretches, so the first findings are enough.</summary>
    private const int FindingsPerFileMax = 10;

    private readonly List<Finding> _findings = [];
    private readonly SortedDictionary<string, int> _perFile = new(StringComparer.Ordinal);

    /// <summary>Faults, in the order in which they were found.</summary>
    public IReadOnlyList<Finding> Faults => [.. _findings.Where(finding => !finding.IsRemark)];

    /// <summary>The findings that are normal after a crash, and that the next startup repairs without data loss.</summary>
    public IReadOnlyList<Finding> Remarks => [.. _findings.Where(finding => finding.IsRemark)];

    /// <summary>Whether the data directory that is being checked has the marker of a clean stop.</summary>
    public bool WasCleanlyClosed { get; set; }

    public int Partitions { get; set; }

    public int Files { get; set; }

    public long Batches { get; set; }

    public long Records { get; set; }

    public void AddRemark(string filePath, string what) => _findings.Add(new Finding(filePath, null, null, what, IsRemark: true));

    public void Add(string filePath, string what, long? position = null, long? offset = null)
    {
        var count = _perFile[filePath] = _perFile.GetValueOrDefault(filePath) + 1;
        if (count <= FindingsPerFileMax)
            _findings.Add(new Finding(filePath, position, offset, what));
    }

    /// <summary>Reports that <paramref name="bytes"/> more have been checked.</summary>
    public void Advance(long bytes) => progress(bytes);
}

/// <summary>A fault with its location: the file, and the byte position and offset if they are known.</summary>
internal sealed record Finding(string FilePath, long? Position, long? Offset, string What, bool IsRemark = false)
{
    public override string ToString() =>
        FilePath + (Position is null ? "" : $", position {Position}") + (Offset is null ? "" : $", offset {Offset}") + $": {What}";
}
