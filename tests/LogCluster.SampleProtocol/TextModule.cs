using LogCluster.DeliveryEngine;
using LogCluster.Node.Modules;
using LogCluster.Node.Settings;

namespace LogCluster.SampleProtocol;

/// <summary>All the wiring of <see cref="TextProtocol"/>. CONTRIBUTING.md uses it as its example.</summary>
public sealed class TextModule : INodeModule
{
    public static ListenerKind Listener { get; } = new("text.listeners", DefaultPort: 7070, "Text clients");

    public IReadOnlyList<ListenerKind> Listeners => [Listener];

    public void Install(ModuleHost host)
    {
        var queues = host.Parts.Require<ShareGroupPart>().Sessions;
        host.Listen(Listener, clientId: "text", () => new TextProtocol(host.Services, queues, host.Node.Runtime.Time));
    }
}
