namespace LogCluster.Interop.Amqp;

/// <summary>A test that requires Qpid JMS, from JMS_CLASSPATH or as Maven has downloaded it.</summary>
internal sealed class JmsFactAttribute : FactAttribute
{
    private static readonly string Downloaded = Path.Combine(Repository.Root, "artifacts/jms/dependency");

    public JmsFactAttribute() => Skip = ClassPath is null ? "Run mvn -f docs/examples/amqp10, or set JMS_CLASSPATH." : null;

    public static string? ClassPath =>
        Environment.GetEnvironmentVariable("JMS_CLASSPATH") ?? (Directory.Exists(Downloaded) ? $"{Downloaded}/*" : null);
}
