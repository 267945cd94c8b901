namespace LogCluster.Interop.RocketMq;

/// <summary>A test that requires a RocketMQ jar, from the directory ROCKETMQ_LIBS or as Maven has downloaded it.</summary>
internal sealed class RocketMqFactAttribute : FactAttribute
{
    public RocketMqFactAttribute(string artifact = "rocketmq-client")
    {
        Artifact = artifact;
        if (!Directory.Exists(Libraries) || Directory.GetFiles(Libraries, $"{Artifact}-*.jar") is [])
            Skip = $"{Artifact} is missing. Run mvn -f docs/examples/rocketmq, or set ROCKETMQ_LIBS.";
    }

    public static string Libraries =>
        Environment.GetEnvironmentVariable("ROCKETMQ_LIBS") ?? Path.Combine(Repository.Root, "artifacts/rocketmq/dependency");

    public string Artifact { get; }
}
