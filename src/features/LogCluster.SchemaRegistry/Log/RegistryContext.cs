using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Coordination;
using LogCluster.Node.Modules;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;

namespace LogCluster.SchemaRegistry.Log;

/// <summary>The runtime of the schema registry. Thread-safe.</summary>
internal sealed class RegistryContext(ModuleHost host, MemoryBudget memory) : FeatureRuntime(host, "the schema registry")
{
    public static TopicPartition Source => new(RegistryCall.Topic, 0);

    /// <summary>The pool for registered schemas and their parsed forms. When it is exhausted, new registrations are rejected.</summary>
    public MemoryBudget Memory => memory;

    /// <summary>The router for cache fetches, which must not wait behind forwarded calls.</summary>
    public LeaderRouter Reads { get; } = host.OpenRouter("schema-reads");

    public LeaderRouter Calls { get; } = host.OpenRouter("schema-calls", RpcCalls.ForwardToRegistry.Timeout);

    public RegistryFailpoints Failpoints { get; } = host.Node.InjectedOr(RegistryFailpoints.None);

    public TopicImage? Topic => Image.FindTopic(RegistryCall.Topic);

    public TopicConfigs TopicSettings => new(Config, Image.ConfigsOf(ConfigResource.Topic(RegistryCall.Topic)));
}
