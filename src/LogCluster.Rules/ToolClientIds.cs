namespace LogCluster.Rules;

/// <summary>The client ids by which a coordinator tells an operator's reset from the commit of a consumer.</summary>
public static class ToolClientIds
{
    public const string Logctl = "logctl";
    public const string Console = "console";

    /// <summary>True for our tools, for Kafka's admin client and for rpk.</summary>
    public static bool Contains(string clientId) =>
        clientId is Logctl or Console or "rpk" || clientId.StartsWith("adminclient-", StringComparison.Ordinal);
}
