namespace LogCluster.Frameworks.Applications;

/// <summary>The message of all applications. "flaky" fails twice, and "poison" always.</summary>
public sealed record Job(string Name, DateTimeOffset NotBefore = default)
{
    public static readonly TimeSpan Delay = TimeSpan.FromSeconds(5);

    private static int _flakyAttempts;

    /// <summary>Timers and the rounding of a delay may be a little early.</summary>
    public static Job Later() => new("later", DateTimeOffset.UtcNow + Delay - TimeSpan.FromMilliseconds(100));

    public Task RunAsync()
    {
        if (Name == "poison" || (Name == "flaky" && Interlocked.Increment(ref _flakyAttempts) <= 2))
            throw new InvalidOperationException(Name);
        return Console.Out.WriteLineAsync(DateTimeOffset.UtcNow < NotBefore ? $"early {Name}" : $"handled {Name}");
    }
}

public sealed record Question(int Number);

public sealed record Answer(int Twice);
